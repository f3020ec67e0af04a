package memnet

import (
	"net"
	"sync"
)

// Listener accepts the connections passed to Offer.
type Listener struct {
	name  Addr
	conns chan net.Conn
	done  chan struct{}

	mu     sync.Mutex // orders Offer and Close
	closed bool
}

// Listen returns a Listener.
func Listen(name Addr) *Listener {
	return &Listener{name: name, conns: make(chan net.Conn, 64), done: make(chan struct{})}
}

// Offer queues one end of a Pipe for Accept and reports whether it was queued.
func (l *Listener) Offer(c net.Conn) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.closed {
		return false
	}
	select {
	case l.conns <- c:
		return true
	default: // the backlog is full
		return false
	}
}

// Accept implements net.Listener.
func (l *Listener) Accept() (net.Conn, error) {
	select {
	case c := <-l.conns:
		return c, nil
	case <-l.done:
		return nil, net.ErrClosed
	}
}

// Close implements net.Listener. Like a kernel, it ends the connections that were not accepted.
func (l *Listener) Close() error {
	l.mu.Lock()
	if !l.closed {
		l.closed = true
		close(l.done)
	}
	l.mu.Unlock()
	for {
		select {
		case c := <-l.conns:
			_ = c.Close()
		default:
			return nil
		}
	}
}

// Addr implements net.Listener.
func (l *Listener) Addr() net.Addr { return l.name }
