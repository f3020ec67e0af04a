package heartbeat

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"repld/failover"
	"repld/internal/base/quiesce"
	"repld/internal/base/workers"
	"repld/wal"
)

// Options configure an Agent. All functions except HasSession and Confirm are required.
type Options struct {
	// The channel is closed when the paths change.
	Peers func() ([]Path, <-chan struct{})
	// Between heartbeats to a peer, default 100 ms.
	Interval time.Duration
	// Limits a write, and the wait for a response; default ten intervals.
	Timeout time.Duration
	// Limits Dial; default Timeout.
	DialTimeout time.Duration
	// Includes the node handshake, and returns the protocol version that it has agreed on.
	Dial func(ctx context.Context, to Path) (c net.Conn, version int, err error)
	// Returns this node's current state.
	Beat  func() failover.Beat
	Clock func() failover.Mono // the lease clock
	// OnRequest returns the response to a peer's request. The Agent fills in Seq. It must not block
	// for long.
	OnRequest func(peer string, r Request) Response
	// OnResponse receives a peer's response to the request that was sent at sent. It reports
	// whether that counts as support for this node.
	OnResponse func(peer string, r Response, sent failover.Mono) (supports bool)
	// Confirm reports whether this node would still support a peer's heartbeat that it has
	// supported. It must not wait for the disk. Default: it would not.
	Confirm func(peer string, b *failover.Beat) bool
	// The requests for which the peers confirm this node's epoch; default: none.
	Tickets Tickets
	// Called when the peer closes or resets a connection.
	Lost func(peer string)
	// Called when the peer's host refuses a connection, and all others with the peer have ended.
	Refused func(peer string)
	// Reports whether a connection for other traffic is open with the peer; default: none is.
	HasSession func(peer string) bool
	// A proxy may end and refuse the connections of a running peer, so Refused is never called.
	Proxied bool
	Logger  *slog.Logger // default: discard
	// The group's signal; nil: it never quiesces.
	Quiescence *quiesce.Signal
	// Shared by the process; required with Quiescence.
	RoundRobin *RoundRobin
}

// EnsureDefaults sets the fields that are zero to their defaults.
func (o *Options) EnsureDefaults() {
	if o.Interval == 0 {
		o.Interval = 100 * time.Millisecond
	}
	if o.Timeout == 0 {
		o.Timeout = 10 * o.Interval
	}
	if o.DialTimeout == 0 {
		o.DialTimeout = o.Timeout
	}
	if o.HasSession == nil {
		o.HasSession = func(string) bool { return false }
	}
	if o.Confirm == nil {
		o.Confirm = func(string, *failover.Beat) bool { return false }
	}
	if o.Tickets == nil {
		o.Tickets = noTickets{}
	}
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
}

// Validate returns an error if the options are invalid.
func (o *Options) Validate() error {
	if o.Peers == nil || o.Dial == nil || o.Beat == nil || o.Clock == nil || o.OnRequest == nil || o.OnResponse == nil || o.Lost == nil || o.Refused == nil || o.Interval < 0 || o.Quiescence != nil && o.RoundRobin == nil {
		return errors.New("heartbeat: all callbacks are required")
	}
	return nil
}

// Agent sends heartbeats to all peers and answers theirs.
type Agent struct {
	o        Options
	links    atomic.Pointer[map[string]peerLinks] // replaced by Run
	allLinks atomic.Pointer[[]*link]              // the same links
	// Links in a rotation, while the group is quiesced.
	rotating []*link
	inbound  connCounts // connections in Serve
}

// link is this node's outgoing connection to a peer on one path.
type link struct {
	agent        *Agent
	peer         string
	to           Path
	lastResponse atomic.Int64      // Clock time of the last response; 0: none yet
	refused      atomic.Bool       // the last dial was refused
	kick         chan struct{}     // capacity 1: send a heartbeat now
	polls        chan *pollRequest // capacity 1: send a poll
	ask          chan struct{}     // capacity 1: send a request for a confirmation
	mayAsk       atomic.Bool       // the peer supports this node, and has answered the last one
	slot         rotationSlot
}

// pollRequest is a poll that waits to be sent. done is called once, with nil if there is no
// response.
type pollRequest struct {
	poll failover.Poll
	done func(*failover.Vote)
}

// NewAgent checks the options. Nothing is sent before Run.
func NewAgent(o Options) (*Agent, error) {
	o.EnsureDefaults()
	if err := o.Validate(); err != nil {
		return nil, err
	}
	a := &Agent{o: o, inbound: connCounts{open: map[string]int{}}}
	a.links.Store(&map[string]peerLinks{})
	a.reconcileLinks()
	o.Quiescence.OnChange(a.setQuiesced)
	return a, nil
}

// Run sends until ctx ends.
func (a *Agent) Run(ctx context.Context) error {
	workers.RunPerKey(ctx, a.reconcileLinks, func(ctx context.Context, l *link) { l.run(ctx) })
	return nil
}

// SendNow sends a heartbeat to all peers immediately. Call it when this node's state changes.
func (a *Agent) SendNow() {
	for _, l := range *a.allLinks.Load() {
		l.triggerHeartbeat()
	}
}

func (l *link) triggerHeartbeat() {
	select {
	case l.kick <- struct{}{}:
	default:
	}
}

// RequestVotes requests votes from all peers. It calls done once per peer, on any goroutine. The
// vote is nil if the peer is not connected or does not respond.
func (a *Agent) RequestVotes(p failover.Poll, done func(peer string, v *failover.Vote)) {
	for _, all := range *a.links.Load() {
		l := all.freshest()
		q := &pollRequest{poll: p, done: func(v *failover.Vote) { done(l.peer, v) }}
		select {
		case l.polls <- q:
		default: // a poll is still queued, so the link is down
			q.done(nil)
		}
	}
}

// Serve responds to a peer's requests on an incoming connection until the connection ends.
func (a *Agent) Serve(peer string, c net.Conn) {
	a.inbound.add(peer, 1)
	defer a.inbound.add(peer, -1)
	setLowDelay(c)
	if closedByPeer(a.serve(peer, c)) {
		a.o.Lost(peer)
	}
}

func (a *Agent) serve(peer string, c net.Conn) error {
	var in, out membersDedup
	var from requests
	var to responses
	var answer confirmAnswer
	var last Request   // the last heartbeat
	var supported bool // this node has supported it
	for {
		timeout := 2 * a.o.Timeout
		if last.Beat.Doze {
			timeout += 2 * QuiescedIntervals * a.o.Interval
		}
		_ = c.SetReadDeadline(time.Now().Add(timeout))
		body, err := from.readBody(c)
		if err != nil {
			return err
		}
		if len(body) == confirmRequestLen {
			var epoch wal.Epoch
			if supported && a.o.Confirm(peer, &last.Beat) {
				epoch = last.Beat.Epoch
			}
			_ = c.SetWriteDeadline(time.Now().Add(a.o.Timeout))
			if err := answer.write(c, epoch); err != nil {
				return err
			}
			continue
		}
		if last, err = from.decode(); err != nil {
			return err
		}
		in.restore(&last.Beat, last.Same)
		r := a.o.OnRequest(peer, last)
		supported = r.Ack.Supports
		r.Seq, r.Same = last.Seq, out.strip(&r.Beat)
		_ = c.SetWriteDeadline(time.Now().Add(a.o.Timeout))
		if err := to.write(c, r); err != nil {
			return err
		}
	}
}

// run keeps the link connected. After a disconnect it redials immediately, because a refusal then
// proves that the peer's process is dead. A dying process closes its sockets one after the other,
// so the next attempts also follow quickly.
func (l *link) run(ctx context.Context) {
	o := l.agent.o
	last, pause := "", o.Interval/2
	var disconnected time.Time
	for ctx.Err() == nil {
		o.Quiescence.Wake() // a group must not quiesce while a link is down
		began := time.Now()
		c, version, err := l.dial(ctx)
		l.refused.Store(isConnRefused(err))
		if err == nil {
			err = l.sendLoop(ctx, c, version)
			l.mayAsk.Store(false)
			_ = c.Close()
			if o.Quiescence.Wake(); ctx.Err() != nil {
				return
			}
			disconnected = time.Now()
			if closedByPeer(err) {
				o.Lost(l.peer)
			}
			o.Logger.Debug("heartbeat connection ended", "peer", l.peer, "error", err)
			if time.Since(began) > o.Interval {
				pause = o.Interval / 100
				continue // dial at once
			}
		} else if e := l.agent.evidenceOf(l.peer); e.provesDeath() {
			o.Refused(l.peer)
		} else if e.refused && !e.proxied && time.Since(disconnected) < o.Interval {
			pause = o.Interval / 100 // the remaining connections may be about to end
		}
		if err != nil && err.Error() != last && ctx.Err() == nil {
			last = err.Error()
			o.Logger.Debug("no heartbeat connection", "peer", l.peer, "error", err)
		}
		l.backoff(ctx, pause)
		pause = min(2*pause, o.Interval/2)
	}
}

func (l *link) dial(ctx context.Context) (net.Conn, int, error) {
	ctx, cancel := context.WithTimeout(ctx, l.agent.o.DialTimeout)
	defer cancel()
	return l.agent.o.Dial(ctx, l.to)
}

// backoff waits for d. Polls fail meanwhile, because the peer is not connected.
func (l *link) backoff(ctx context.Context, d time.Duration) {
	t := time.NewTimer(d)
	defer t.Stop()
	for {
		select {
		case <-t.C:
			return
		case <-ctx.Done():
			return
		case q := <-l.polls:
			q.done(nil)
		}
	}
}

// pendingRequests holds the requests that have no response yet.
type pendingRequests struct {
	sync.Mutex
	sent  map[uint64]sentRequest
	asked []failover.Ticket // what each request for a confirmation covers, oldest first
}

type sentRequest struct {
	at     failover.Mono
	poll   *pollRequest
	covers failover.Ticket // the last ticket that was waiting before it was sent
	asked  bool            // it is in place of a request for a confirmation
}

// sendLoop sends heartbeats, polls and requests for confirmations on c until the connection ends. A
// second goroutine reads the responses.
func (l *link) sendLoop(ctx context.Context, c net.Conn, version int) error {
	o := l.agent.o
	setLowDelay(c)
	p := &pendingRequests{sent: map[uint64]sentRequest{}}
	readErr := make(chan error, 1)
	go func() { readErr <- l.receiveLoop(c, p) }()
	fail := func(err error) error {
		_ = c.Close()
		if e := <-readErr; closedByPeer(e) {
			err = e // the reader has the actual cause
		}
		p.Lock()
		defer p.Unlock()
		for _, s := range p.sent {
			if s.poll != nil {
				s.poll.done(nil)
			}
		}
		return err
	}
	// While quiesced, the rotation triggers heartbeats.
	t := o.Quiescence.Ticker(o.Interval, quiesce.Interval)
	defer t.Stop()
	var seq uint64
	var out membersDedup
	var to requests
	sendHeartbeat := func(s sentRequest) error {
		seq++
		q := Request{Seq: seq, Beat: o.Beat()}
		q.Same = out.strip(&q.Beat)
		if s.poll != nil {
			q.Poll = &s.poll.poll
		}
		// Take both before sending: the lease is measured from that time, and the response says
		// nothing about later tickets.
		s.at, s.covers = o.Clock(), o.Tickets.LastWaiting()
		p.Lock()
		if len(p.sent) == 0 {
			_ = c.SetReadDeadline(time.Now().Add(o.Timeout))
		}
		p.sent[seq] = s
		p.Unlock()
		_ = c.SetWriteDeadline(time.Now().Add(o.Timeout))
		return to.write(c, q)
	}
	askToConfirm := func() error {
		if version < confirmVersion {
			return sendHeartbeat(sentRequest{asked: true})
		}
		covers := o.Tickets.LastWaiting()
		p.Lock()
		p.asked = append(p.asked, covers)
		p.Unlock()
		_ = c.SetWriteDeadline(time.Now().Add(o.Timeout))
		_, err := c.Write(confirmRequest)
		return err
	}
	err := sendHeartbeat(sentRequest{})
	for err == nil {
		select {
		case <-t.C:
			err = sendHeartbeat(sentRequest{})
		case <-l.kick:
			err = sendHeartbeat(sentRequest{})
		case poll := <-l.polls:
			err = sendHeartbeat(sentRequest{poll: poll})
		case <-l.ask:
			err = askToConfirm()
		case err := <-readErr:
			readErr <- err
			return fail(err)
		case <-ctx.Done():
			return fail(ctx.Err())
		}
	}
	return fail(fmt.Errorf("send heartbeat: %w", err))
}

// receiveLoop reads the responses on a link.
func (l *link) receiveLoop(c net.Conn, p *pendingRequests) error {
	o := l.agent.o
	var in membersDedup
	var from responses
	confirmations := confirmState{link: l}
	for {
		body, err := from.readBody(c)
		if err != nil {
			return err
		}
		if len(body) == confirmAnswerLen {
			if err := confirmations.onAnswer(body, p); err != nil {
				return err
			}
			continue
		}
		r, err := from.decode()
		if err != nil {
			return err
		}
		in.restore(&r.Beat, r.Same)
		p.Lock()
		s, ok := p.sent[r.Seq]
		delete(p.sent, r.Seq)
		p.Unlock()
		if !ok {
			return fmt.Errorf("answer to heartbeat %d, which was not sent", r.Seq)
		}
		l.lastResponse.Store(int64(o.Clock()))
		// Cap the time: a response that was buffered during a process pause does not show that the
		// peer is alive now.
		l.slot.recordResponse(min(l.lastResponse.Load(), int64(s.at)+int64(maxMissedTicks*o.Interval)))
		confirmations.onResponse(s, r.Ack.Epoch, o.OnResponse(l.peer, r, s.at))
		if s.poll != nil {
			s.poll.done(r.Vote)
		}
		p.Lock()
		var deadline time.Time // none until the next request
		if len(p.sent) > 0 {
			deadline = time.Now().Add(o.Timeout)
		}
		_ = c.SetReadDeadline(deadline)
		p.Unlock()
	}
}

// closedByPeer reports whether the other end closed or reset the connection, as the kernel does for
// a process that died.
func closedByPeer(err error) bool {
	return errors.Is(err, io.EOF) || errors.Is(err, syscall.ECONNRESET) || errors.Is(err, syscall.EPIPE) || errors.Is(err, io.ErrUnexpectedEOF)
}

func isConnRefused(err error) bool { return errors.Is(err, syscall.ECONNREFUSED) }

// setLowDelay asks the host to prioritize this connection over bulk traffic. It affects only TCP
// connections.
func setLowDelay(c net.Conn) {
	s, ok := c.(syscall.Conn)
	if !ok {
		return
	}
	raw, err := s.SyscallConn()
	if err != nil {
		return
	}
	_ = raw.Control(func(fd uintptr) {
		const ipTOSLowDelay = 0x10
		// Best effort; IPv6 sockets, for example, reject it.
		_ = syscall.SetsockoptInt(int(fd), syscall.IPPROTO_IP, syscall.IP_TOS, ipTOSLowDelay)
	})
}
