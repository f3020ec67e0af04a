package node

import (
	"context"
	"fmt"
	"net"
	"path/filepath"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"repld/internal/base/unixsocket"
	"repld/test/support/bubble"
	"repld/test/support/freeport"
	"repld/test/support/memnet"
)

// socket is a node's listener: a kernel socket, or an in-memory one in simulated time.
type socket struct{ net.Listener }

// lanDelay is the network delay in simulated time. Without a delay, time would not advance while a
// client writes continuously.
func lanDelay(int) time.Duration { return 250 * time.Microsecond }

var ends atomic.Int64

// newMemAddr returns a new in-memory address.
func newMemAddr(kind string) memnet.Addr {
	return memnet.Addr{Kind: kind, Name: fmt.Sprintf("127.0.0.1:%d", ends.Add(1))}
}

// listenTCP opens a port for clients.
func listenTCP() (*socket, error) {
	if bubble.Inside() {
		return &socket{memnet.Listen(newMemAddr("tcp"))}, nil
	}
	l, err := freeport.Listen()
	return &socket{l}, err
}

// listenUnix opens a socket for clients or operators.
func listenUnix(t *testing.T) *socket {
	t.Helper()
	if bubble.Inside() {
		return &socket{memnet.Listen(newMemAddr("unix"))}
	}
	l, err := unixsocket.Listen(filepath.Join(t.TempDir(), "s"), 0o600)
	requireNoError(t, err)
	return &socket{l}
}

func (s *socket) dial(ctx context.Context, delay memnet.Delay) (net.Conn, error) {
	l, ok := s.Listener.(*memnet.Listener)
	if !ok {
		return new(net.Dialer).DialContext(ctx, s.Addr().Network(), s.Addr().String())
	}
	at := l.Addr().(memnet.Addr)
	here, there := memnet.Pipe(newMemAddr(at.Kind), at, delay, delay)
	if !l.Offer(there) {
		return nil, syscall.ECONNREFUSED
	}
	return here, nil
}

// kernelPorts connects nodes over kernel sockets, without faults. They are dialed by name, so a
// restarted node may listen on another port.
type kernelPorts struct{ addrs sync.Map }

func (p *kernelPorts) listen(name string) func() (net.Listener, error) {
	return func() (net.Listener, error) {
		l, err := freeport.Listen()
		if err == nil {
			p.addrs.Store(name, l.Addr().String())
		}
		return l, err
	}
}

func (p *kernelPorts) dial(ctx context.Context, name string) (net.Conn, error) {
	addr, ok := p.addrs.Load(name)
	if !ok {
		return nil, memnet.ErrNoRoute
	}
	return new(net.Dialer).DialContext(ctx, "tcp", addr.(string))
}

// serve lets clients reach a node through its own socket.
func (m *testNode) serve(t *testing.T) (dial func() net.Conn) {
	t.Helper()
	s := listenUnix(t)
	go func() { _ = m.server.Serve(s.Listener, false) }() // until the node stops
	return func() net.Conn {
		t.Helper()
		conn, err := s.dial(t.Context(), lanDelay)
		requireNoError(t, err)
		t.Cleanup(func() { _ = conn.Close() })
		return conn
	}
}
