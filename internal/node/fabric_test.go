package node

import (
	"bytes"
	"context"
	"errors"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"repld/test/support/bubble"
	"repld/test/support/memnet"
)

// fabric is a simulated network that can silently drop packets in one direction, and can stall
// sessions while heartbeats get through. Nodes are dialed by name, and their other ports as
// NAME:PORT.
type fabric struct {
	delay memnet.Delay // in simulated time; set before the nodes start

	mu       sync.Mutex
	at       map[string]*socket   // where a node listens
	dialled  map[string]string    // local address of a connection → dialing node
	dropped  map[[2]string]bool   // from, to
	rejected map[[2]string]bool   // from, to
	conns    map[*fabricConn]bool // open ones
	stalled  atomic.Bool          // sessions carry nothing, heartbeats pass
}

func newFabric() *fabric {
	return &fabric{delay: lanDelay, at: map[string]*socket{}, dialled: map[string]string{}, dropped: map[[2]string]bool{}, conns: map[*fabricConn]bool{}}
}

// nodeAt returns the node that has an address.
func nodeAt(addr string) string {
	node, _, _ := strings.Cut(addr, ":")
	return node
}

func (f *fabric) listen(addr string) func() (net.Listener, error) {
	return func() (net.Listener, error) {
		l, err := listenTCP()
		if err != nil {
			return nil, err
		}
		f.mu.Lock()
		defer f.mu.Unlock()
		f.at[addr] = l
		return &fabricListener{l, f, nodeAt(addr)}, nil
	}
}

type fabricListener struct {
	net.Listener
	f    *fabric
	name string
}

// Accept implements net.Listener.
func (l *fabricListener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return l.f.track(&fabricConn{Conn: c, f: l.f, from: l.name, remote: c.RemoteAddr().String()}), nil
}

// dialer dials for a node.
func (f *fabric) dialer(from string) func(ctx context.Context, to string) (net.Conn, error) {
	return func(ctx context.Context, addr string) (net.Conn, error) {
		to := nodeAt(addr)
		f.mu.Lock()
		at, cut := f.at[addr], f.dropped[[2]string{from, to}] || f.dropped[[2]string{to, from}]
		rejected := f.rejected[[2]string{from, to}]
		f.mu.Unlock()
		if rejected {
			return nil, syscall.ECONNREFUSED
		}
		if at == nil {
			return nil, errors.New("no route")
		}
		if cut {
			<-ctx.Done() // the handshake of TCP gets no answer
			return nil, ctx.Err()
		}
		c, err := at.dial(ctx, f.delay)
		if err != nil {
			return nil, err
		}
		f.mu.Lock()
		f.dialled[c.LocalAddr().String()] = from
		f.mu.Unlock()
		return f.track(&fabricConn{Conn: c, f: f, from: from, to: to}), nil
	}
}

func (f *fabric) track(c *fabricConn) net.Conn {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.conns[c] = true
	return c
}

// drop silently discards everything that from sends to the given nodes.
func (f *fabric) drop(from string, to ...string) {
	bubble.Settle() // no message is half written
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, t := range to {
		f.dropped[[2]string{from, t}] = true
	}
}

// isolate drops both ways.
func (f *fabric) isolate(node string, others ...string) {
	f.drop(node, others...)
	for _, o := range others {
		f.drop(o, node)
	}
}

// reject acts like a firewall that resets the connections of node to peer, and refuses new ones.
// The peer notices only silence.
func (f *fabric) reject(node, peer string) {
	f.isolate(node, peer)
	f.mu.Lock()
	defer f.mu.Unlock()
	f.rejected = map[[2]string]bool{{node, peer}: true}
	for c := range f.conns {
		if c.from == node && c.to == peer {
			c.reset.Store(true)
			_ = c.SetReadDeadline(time.Unix(1, 0))
		}
	}
}

// heal stops dropping, and closes the connections that have lost data.
func (f *fabric) heal() {
	bubble.Settle()
	f.mu.Lock()
	defer f.mu.Unlock()
	clear(f.dropped)
	for c := range f.conns {
		if c.lost.Load() {
			_ = c.Conn.Close()
		}
	}
}

// stall delays all session writes until end is called.
func (f *fabric) stall() (end func()) {
	bubble.Settle()
	f.stalled.Store(true)
	return func() {
		f.stalled.Store(false)
		f.mu.Lock()
		defer f.mu.Unlock()
		for c := range f.conns {
			_, _ = c.writeOrHold(nil, false) // the reader notices a closed connection
		}
	}
}

type fabricConn struct {
	net.Conn
	f        *fabric
	from, to string
	remote   string // remote address of an accepted connection whose peer is not known yet
	lost     atomic.Bool
	reset    atomic.Bool // see [fabric.reject]
	link     atomic.Bool // it carries heartbeats

	mu sync.Mutex
	// held buffers writes during a stall. The writer must not block, because it may hold locks and
	// would stop simulated time.
	held []byte
}

// Read implements net.Conn.
func (c *fabricConn) Read(b []byte) (n int, err error) {
	if !c.reset.Load() {
		n, err = c.Conn.Read(b)
	}
	if c.reset.Load() {
		return 0, syscall.ECONNRESET
	}
	return n, err
}

// Write implements net.Conn.
func (c *fabricConn) Write(b []byte) (int, error) {
	if bytes.Contains(b, []byte(`"link":"heartbeat"`)) || bytes.Contains(b, []byte(`"beat":`)) {
		c.link.Store(true)
	}
	c.f.mu.Lock()
	if c.to == "" {
		c.to = c.f.dialled[c.remote]
	}
	dropped := c.f.dropped[[2]string{c.from, c.to}]
	c.f.mu.Unlock()
	if dropped || c.lost.Load() {
		c.lost.Store(true)
		return len(b), nil
	}
	// The kind of a connection is known only after the handshake.
	return c.writeOrHold(b, !c.link.Load() && !bytes.HasPrefix(b, []byte("RPL")))
}

// writeOrHold writes b after any buffered data, or buffers it too.
func (c *fabricConn) writeOrHold(b []byte, stalls bool) (int, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.held = append(c.held, b...)
	if len(c.held) == 0 || stalls && c.f.stalled.Load() {
		return len(b), nil
	}
	_, err := c.Conn.Write(c.held)
	c.held = c.held[:0]
	return len(b), err
}

// Close implements net.Conn. The other end sees the close, even across a partition, unless
// the connection was rejected.
func (c *fabricConn) Close() error {
	if c.reset.Load() {
		return nil
	}
	c.f.mu.Lock()
	delete(c.f.conns, c)
	c.f.mu.Unlock()
	return c.Conn.Close()
}
