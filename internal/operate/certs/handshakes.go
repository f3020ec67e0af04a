package certs

import (
	"context"
	"fmt"
	"net"
	"runtime"
	"time"

	"repld/internal/base/connlimit"
	"repld/internal/base/maxprocs"
)

const (
	// maxHandshakes and maxHandshakeBytes, the input of one, bound the memory of all handshakes.
	maxHandshakes     = 6000
	maxHandshakeBytes = 32 << 10
	// A session ticket contains the client's certificates. A client whose ticket is stale sends it
	// up to twice, and then the certificates, all within maxHandshakeBytes.
	maxTicketBytes = maxHandshakeBytes / 4
	// handshakeGrace and maxHandshakes are generous, because a client that opens thousands of
	// connections may attend to the first only after it has opened the last.
	handshakeGrace = 5 * time.Second
)

// Handshakes limits the TLS handshakes of the clients of a process. Many may wait for their
// clients, but only a few compute at a time. Go runs goroutines in the order in which they become
// ready, so a heartbeat would otherwise wait for the cryptography of a whole burst.
type Handshakes struct {
	limiter *connlimit.Limiter // all connections
	max     int                // of the limiter, without regard to memory
	started *connlimit.Limiter // those that have sent something, and so need more memory
	hosts   hostQueues         // precede started
	next    chan struct{}      // an element while one waits for started, so that the others queue
	turns   chan struct{}      // an element for each handshake that computes
}

// NewHandshakes returns limits that leave half of files to established connections. files may be
// nil.
func NewHandshakes(files *connlimit.FDBudget) *Handshakes {
	o := connlimit.Options{
		Listener: connlimit.TLS, Max: maxHandshakes, Grace: handshakeGrace, WaitWhenFull: true,
	}
	started := connlimit.New(o)
	o.Files, o.Reserved = files, connlimit.Reservation{Kind: "handshake", Percent: 1}
	if files != nil {
		o.Max = min(o.Max, max(files.Total()/2, 1))
	}
	return &Handshakes{
		limiter: connlimit.New(o), max: o.Max, started: started,
		hosts: hostQueues{slots: o.Max, hosts: map[string]*hostQueue{}},
		next:  make(chan struct{}, 1), turns: make(chan struct{}, maxprocs.Workers()),
	}
}

// The memory budget that allows one connection before and after its first byte. Each takes a
// fraction of it. The first limit is generous, so that a client can open all its connections before
// it begins a handshake.
const (
	memoryPerConnection = 48 << 10
	memoryPerHandshake  = 256 << 10
)

// FitToMemory lowers the number of simultaneous handshakes for a process with so many bytes.
func (h *Handshakes) FitToMemory(total int64) {
	h.limiter.SetMax(int(min(int64(h.max), total/memoryPerConnection)))
	started := int(min(int64(h.max), total/memoryPerHandshake))
	h.started.SetMax(started)
	h.hosts.setSlots(started)
}

// mark calls a method of both limiters for c.
func (h *Handshakes) mark(c net.Conn, method func(*connlimit.Limiter, net.Conn)) {
	method(h.started, c)
	method(h.limiter, c)
}

// handshakeConn is a socket during its handshake. It takes a turn when input has arrived, and ends
// it before the next read or write, so a turn never waits for a client.
type handshakeConn struct {
	net.Conn
	all       *Handshakes
	ctx       context.Context
	evict     func()
	deadline  time.Time // postponed by each wait for the node
	received  int
	leaveHost func() // set by start
	endBusy   func() // set during a turn
}

func (c *handshakeConn) Read(b []byte) (int, error) {
	c.endTurn()
	if c.received >= maxHandshakeBytes {
		return 0, fmt.Errorf("%w: more than %d bytes; shorten the client's certificate chain",
			connlimit.ErrTooLarge, maxHandshakeBytes)
	}
	if err := c.SetDeadline(c.deadline); err != nil {
		return 0, err
	}
	first := c.received == 0
	n, err := c.Conn.Read(b[:min(len(b), maxHandshakeBytes-c.received)])
	c.received += n
	if err != nil {
		return n, err
	}
	if first {
		if err := c.start(); err != nil {
			return 0, err
		}
	}
	if err := c.takeTurn(); err != nil {
		return 0, err
	}
	return n, nil
}

func (c *handshakeConn) Write(b []byte) (int, error) {
	c.endTurn()
	if err := c.SetDeadline(c.deadline); err != nil {
		return 0, err
	}
	return c.Conn.Write(b)
}

// start waits until there is memory for one more handshake.
func (c *handshakeConn) start() error {
	c.all.limiter.MarkBusy(c.Conn)
	began := time.Now()
	c.leaveHost = c.all.hosts.enter(c.ctx, connlimit.RemoteHost(c.Conn))
	select {
	case c.all.next <- struct{}{}:
	case <-c.ctx.Done():
		return context.Cause(c.ctx)
	}
	err := c.all.started.Admit(c.ctx, c.Conn, c.evict)
	<-c.all.next
	c.deadline = c.deadline.Add(time.Since(began))
	return err
}

// release frees the slots of c.
func (c *handshakeConn) release() {
	c.all.mark(c.Conn, (*connlimit.Limiter).Release)
	if c.leaveHost != nil {
		c.leaveHost()
	}
}

func (c *handshakeConn) takeTurn() error {
	c.all.mark(c.Conn, (*connlimit.Limiter).MarkBusy)
	began := time.Now()
	contended := len(c.all.turns) == cap(c.all.turns)
	select {
	case c.all.turns <- struct{}{}:
	case <-c.ctx.Done():
		return context.Cause(c.ctx)
	}
	c.endBusy = func() {}
	if contended { // a single handshake is not worth a change of GOMAXPROCS
		c.endBusy = maxprocs.BeginBusy()
	}
	// Let everything else run first. Other handshakes thereby move from Go's run queue to ours.
	runtime.Gosched()
	c.deadline = c.deadline.Add(time.Since(began))
	return nil
}

func (c *handshakeConn) endTurn() {
	if c.endBusy == nil {
		return
	}
	c.endBusy()
	c.endBusy = nil
	<-c.all.turns
	c.all.mark(c.Conn, (*connlimit.Limiter).MarkIdle)
}
