package replicate

import (
	"net"
	"sync"
)

// streamListener is a net.Listener for inbound streams of one kind.
type streamListener struct {
	m    *Mesh
	kind string
	ch   chan *Stream
	done chan struct{}
	once sync.Once
}

// acceptBacklog bounds the streams that wait for Accept.
const acceptBacklog = 64

// Listener returns a listener for inbound streams of the given kind, for use with an http.Server.
// It replaces any handler for that kind. Accepted connections have type *Stream. Streams that
// exceed the backlog are closed.
func (m *Mesh) Listener(kind string) net.Listener {
	l := &streamListener{m: m, kind: kind, ch: make(chan *Stream, acceptBacklog), done: make(chan struct{})}
	m.setStreamHandler(kind, l.offer)
	return l
}

func (l *streamListener) offer(s *Stream) {
	select {
	case <-l.done:
		_ = s.Close()
		return
	default:
	}
	select {
	case l.ch <- s:
	default:
		l.m.log.Warn("accept backlog is full, closing a peer stream", "peer", s.Peer().Node, "kind", l.kind)
		_ = s.Close()
	}
}

// Accept implements net.Listener.
func (l *streamListener) Accept() (net.Conn, error) {
	select {
	case <-l.done:
		return nil, net.ErrClosed
	case s := <-l.ch:
		return s, nil
	}
}

// Close implements net.Listener. Streams that were accepted stay open.
func (l *streamListener) Close() error {
	l.once.Do(func() {
		close(l.done)
		for {
			select {
			case s := <-l.ch:
				_ = s.Close()
			default:
				return
			}
		}
	})
	return nil
}

// Addr implements net.Listener.
func (l *streamListener) Addr() net.Addr { return streamAddr(l.kind) }

type streamAddr string

// Network implements net.Addr.
func (streamAddr) Network() string { return "mesh" }

// String implements net.Addr.
func (a streamAddr) String() string { return string(a) }
