package node

import (
	"cmp"
	"context"
	"errors"
	"io"
	"net"
	"sync"
	"syscall"
	"time"

	"repld/internal/base/connlimit"
	"repld/internal/sharding"
)

const (
	groupHeaderMagic = "GRP1"
	// maxUnrouted limits the connections that have not sent their group yet. Each has routeTimeout
	// to do so.
	maxUnrouted  = 256
	routeTimeout = 3 * time.Second
	acceptRetry  = 50 * time.Millisecond
)

// writeGroupHeader writes the header that routes c to the named group.
func writeGroupHeader(c net.Conn, group string) error {
	_, err := c.Write(append(append([]byte(groupHeaderMagic), byte(len(group))), group...))
	return err
}

type dialFunc = func(ctx context.Context, addr string) (net.Conn, error)

// dialGroup returns a function that connects to the named group on a shared port.
func dialGroup(name string, dial dialFunc) dialFunc {
	return func(ctx context.Context, addr string) (net.Conn, error) {
		c, err := dial(ctx, addr)
		if err != nil {
			return nil, err
		}
		if err := writeGroupHeader(c, name); err != nil {
			return nil, errors.Join(err, c.Close())
		}
		return c, nil
	}
}

// SharedPort multiplexes the peer connections of a process's groups on one TCP port. It stays open
// while any group listens, because peers treat a refused connection as proof that all groups are
// dead (R14). The zero value is ready to use.
//
// A connection for a named group begins, before TLS, with
//
//	"GRP1" | length u8 | name
//
// Any other connection belongs to the group "", for compatibility with versions without groups. The
// name is used only for routing. The handshake verifies the group.
type SharedPort struct {
	logLimiter *connlimit.LogLimiter // may be nil

	mu     sync.Mutex
	shared net.Listener
	groups map[string]*groupListener
	routes map[string]*groupListener // see Route
}

// NewSharedPort returns a port that logs floods to limiter.
func NewSharedPort(limiter *connlimit.LogLimiter) *SharedPort {
	return &SharedPort{logLimiter: limiter}
}

// Route is like [SharedPort.Listen], but neither opens the port nor keeps it open. The listener has
// no address.
func (p *SharedPort) Route(name string) net.Listener {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.routes == nil {
		p.routes = map[string]*groupListener{}
	}
	p.routes[name] = &groupListener{
		port: p, group: name, conns: make(chan net.Conn), closed: make(chan struct{}),
	}
	return p.routes[name]
}

// DialRoute returns a function that connects to a named listener of a shared port.
func DialRoute(name string) sharding.DialFunc {
	return dialGroup(name, func(ctx context.Context, addr string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "tcp", addr)
	})
}

// Listen returns a group's listener. The first call opens the port with open, which must return a
// TCP listener.
func (p *SharedPort) Listen(group string, open func() (net.Listener, error)) (_ net.Listener, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.groups) == 0 {
		if p.shared, err = open(); err != nil {
			return nil, err
		}
		p.groups = map[string]*groupListener{}
		go p.accept(p.shared)
	}
	l := &groupListener{Listener: p.shared, port: p, group: group, conns: make(chan net.Conn), closed: make(chan struct{})}
	p.groups[group] = l
	return l, nil
}

func (p *SharedPort) accept(l net.Listener) {
	limiter := connlimit.New(connlimit.Options{
		Listener: connlimit.Peer, Max: maxUnrouted, WaitWhenFull: true,
		OnEvict: p.logLimiter.OnEvict("peer connection rejected"),
	})
	for {
		c, err := l.Accept()
		switch {
		case errors.Is(err, net.ErrClosed):
			return
		case err != nil: // for example, out of file descriptors
			time.Sleep(acceptRetry)
		case limiter.Admit(context.Background(), c, nil) != nil:
			_ = c.Close()
		default:
			go func() {
				defer limiter.Release(c)
				if !p.routeConn(c) {
					_ = c.Close()
				}
			}()
		}
	}
}

// routeConn passes c to its group and reports whether the group accepted it.
func (p *SharedPort) routeConn(c net.Conn) bool {
	_ = c.SetReadDeadline(time.Now().Add(routeTimeout))
	group, err := readGroupHeader(c)
	_ = c.SetReadDeadline(time.Time{})
	if connlimit.IsTimeout(err) {
		connlimit.Peer.Reject(p.logLimiter, "peer connection rejected", c, err)
	}
	p.mu.Lock()
	l := cmp.Or(p.groups[group], p.routes[group])
	p.mu.Unlock()
	if err != nil || l == nil {
		return false
	}
	select {
	case l.conns <- c:
		return true
	case <-l.closed:
	case <-time.After(routeTimeout):
	}
	return false
}

func readGroupHeader(c net.Conn) (string, error) {
	if first, err := peekByte(c); err != nil || first != groupHeaderMagic[0] {
		return "", err
	}
	var head [len(groupHeaderMagic) + 1]byte
	if _, err := io.ReadFull(c, head[:]); err != nil {
		return "", err
	}
	if string(head[:len(groupHeaderMagic)]) != groupHeaderMagic {
		return "", errors.New("not a repld peer")
	}
	name := make([]byte, head[len(groupHeaderMagic)])
	_, err := io.ReadFull(c, name)
	return string(name), err
}

// peekByte returns the next byte without consuming it, so c needs no wrapper that would hide its
// fast paths.
func peekByte(c net.Conn) (byte, error) {
	raw, err := c.(syscall.Conn).SyscallConn()
	if err != nil {
		return 0, err
	}
	var b [1]byte
	err = raw.Read(func(fd uintptr) bool {
		_, _, err := syscall.Recvfrom(int(fd), b[:], syscall.MSG_PEEK)
		return err != syscall.EAGAIN // the next read reports any other error
	})
	return b[0], err
}

// groupListener accepts the connections that a SharedPort routes to one group.
type groupListener struct {
	net.Listener // for its address
	port         *SharedPort
	group        string
	conns        chan net.Conn
	closed       chan struct{}
	once         sync.Once
}

func (l *groupListener) Accept() (net.Conn, error) {
	select {
	case c := <-l.conns:
		return c, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

func (l *groupListener) Close() (err error) {
	l.once.Do(func() {
		p := l.port
		p.mu.Lock()
		defer p.mu.Unlock()
		close(l.closed)
		if p.groups[l.group] != l {
			return
		}
		if delete(p.groups, l.group); len(p.groups) == 0 {
			err = p.shared.Close()
		}
	})
	return err
}
