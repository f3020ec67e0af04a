package server

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"repld/internal/redis/commands"
	"repld/internal/redis/link"
)

// links are the connections to the active that are not in use, and how many there are in all.
type links struct {
	mu     sync.Mutex
	idle   []*link.Link
	inUse  int
	freed  chan struct{} // closed when one is given back
	closed bool
}

// maxLinks bounds the links of one node: sessions wait for a free one. A session that watches keys keeps its own.
const maxLinks = 128

var errNoLink = errors.New("all links are in use")

// getLink returns the link that the session holds, an idle one, or a new one. It waits for one until changed, for this node may be the active then.
func (s *Session) getLink(ctx context.Context, changed <-chan struct{}) (*link.Link, error) {
	if s.fwd.link != nil {
		return s.fwd.link, nil
	}
	if s.pops() {
		conn, epochs, err := s.srv.opts.Forward.Open(ctx)
		if err != nil {
			return nil, err
		}
		l := link.New(conn, epochs)
		l.Own = true
		return l, nil
	}
	p := &s.srv.links
	for {
		p.mu.Lock()
		if n := len(p.idle); n > 0 {
			l := p.idle[n-1]
			p.idle = p.idle[:n-1]
			p.inUse++
			p.mu.Unlock()
			return l, nil
		}
		if p.inUse < maxLinks {
			p.inUse++
			p.mu.Unlock()
			conn, epochs, err := s.srv.opts.Forward.Open(ctx)
			if err != nil {
				p.release(nil)
				return nil, err
			}
			return link.New(conn, epochs), nil
		}
		if p.freed == nil {
			p.freed = make(chan struct{})
		}
		freed := p.freed
		p.mu.Unlock()
		select {
		case <-freed:
		case <-changed:
			return nil, errNoLink
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		}
	}
}

// release gives a place back, with the link if it is sound.
func (p *links) release(l *link.Link) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.inUse--
	if l != nil && !p.closed {
		p.idle = append(p.idle, l)
	} else if l != nil {
		_ = l.Conn.Close()
	}
	if p.freed != nil {
		close(p.freed)
		p.freed = nil
	}
}

// dropIdle closes links that are not in use: the active is another one.
func (p *links) dropIdle(last bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.closed = p.closed || last
	for _, l := range p.idle {
		_ = l.Conn.Close()
	}
	p.idle = nil
}

// keepOrReturn keeps the link while keys are watched on it.
func (s *Session) keepOrReturn(l *link.Link) {
	if s.fwd.watches {
		s.fwd.link = l
		return
	}
	s.fwd.link = nil
	if l.Own {
		_ = l.Conn.Close()
		return
	}
	s.srv.links.release(l)
}

// breakLink closes a link whose answer did not come or was a refusal. Others that are idle lead to the same node: they go too.
func (s *Session) breakLink(l *link.Link) {
	_ = l.Conn.Close()
	s.fwd.lost = s.fwd.lost || s.fwd.watches
	s.fwd.link, s.fwd.watches = nil, false
	if !l.Own {
		s.srv.links.release(nil)
	}
	s.srv.links.dropIdle(false)
}

// dropLink gives up the link that the session holds because keys are watched on it; they count as changed.
func (s *Session) dropLink() {
	if s.fwd.link != nil {
		s.breakLink(s.fwd.link)
	}
}

// dropWatch forgets what is watched on the active, or was when it ended: UNWATCH, DISCARD, the end of EXEC.
func (s *Session) dropWatch() {
	s.dropLink()
	s.fwd.lost = false
}

// send writes the commands from next to end.
func (s *Session) send(l *link.Link, end int) error {
	last := s.lastFor(end)
	b := l.Begin(last, s.call.DB)
	n := 0
	add := func(args [][]byte) {
		b = link.AppendCommand(b, args)
		n++
	}
	for i := s.next; i < end; i++ {
		e := &s.batch[i]
		if e.cmd.Name == "exec" {
			add([][]byte{[]byte("MULTI")})
			for _, q := range s.tx.queued {
				add(q.args)
			}
		}
		add(s.sendable(l, e))
	}
	if n > link.MaxForwarded {
		return fmt.Errorf("%d commands in one request, at most %d", n, link.MaxForwarded)
	}
	return l.Finish(b, s.out.Proto(), last, n)
}

// lastFor is the place of the connection's last write as the commands up to end need it. If that is not known, a WAIT must find nobody there; but a write comes to a
// place of its own, which an older active only tells if it is behind the one that it was given.
func (s *Session) lastFor(end int) link.Place {
	if s.last.LSN != unknownPlace {
		return s.last
	}
	for i := s.next; i < end; i++ {
		if s.batch[i].cmd.IsWait() {
			return s.last
		}
		if s.batch[i].cmd.Has(commands.Write) || s.batch[i].cmd.Name == "exec" {
			break
		}
	}
	return link.Place{}
}

// tookPlace takes the place of the connection's last write from an answer, unless it is the one that was sent.
func (s *Session) tookPlace(at link.Place) {
	if at.LSN != 0 && (at.LSN != s.last.LSN || at.Epoch != 0) {
		s.last = at
	}
}
