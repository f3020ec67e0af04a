package node

import (
	"bytes"
	"context"
	"net"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"repld/test/support/bubble"
	"repld/test/support/memnet"
)

// lan adapts a [memnet.Network] to the options of a node. Nodes are dialed by name, and their
// client ports by [clientAddr]. Each fault waits until no message is half written.
type lan struct {
	net   *memnet.Network
	delay memnet.Delay // set before the nodes start

	partitioned atomic.Bool
	stalled     atomic.Bool
	waiting     sync.Map // set of the *stallingConn that hold data
}

func newLAN() *lan {
	l := &lan{delay: lanDelay, net: memnet.NewNetwork(memnet.Options{
		Kind:    func(string) string { return "tcp" },
		Refused: syscall.ECONNREFUSED,
		Unknown: memnet.ErrNoRoute,
	})}
	if !bubble.Inside() {
		l.delay = func(int) time.Duration { return 0 }
	}
	return l
}

func (l *lan) listen(addr string) func() (net.Listener, error) {
	return func() (net.Listener, error) {
		inner, err := l.net.Attach(addr).Listen()
		return stallingListener{inner, l}, err
	}
}

func (l *lan) dialer(from string) dialFunc {
	return func(ctx context.Context, to string) (net.Conn, error) { return l.dial(ctx, from, to, l.delay) }
}

func (l *lan) dial(ctx context.Context, from, to string, delay memnet.Delay) (net.Conn, error) {
	return l.wrap(l.net.Attach(from).DialOnce(ctx, to, delay))
}

// drop silently discards everything that from sends to the given nodes, on both of their ports.
func (l *lan) drop(from string, to ...string) {
	bubble.Settle()
	for _, peer := range to {
		l.net.Drop(from, peer)
		l.net.Drop(from, clientAddr(peer))
		l.net.Drop(clientAddr(from), peer)
	}
}

// isolate drops both ways.
func (l *lan) isolate(node string, others ...string) {
	l.drop(node, others...)
	for _, o := range others {
		l.drop(o, node)
	}
}

// reject is [memnet.Network.Reject].
func (l *lan) reject(node, peer string) {
	bubble.Settle()
	l.net.Reject(node, peer)
}

// partition closes all connections and separates all nodes from each other.
func (l *lan) partition() {
	bubble.Settle()
	l.partitioned.Store(true)
	l.net.Down()
}

// heal ends all faults but a stall. It ends a partition without waiting, so that a test can break
// the connections and let the next dial succeed.
func (l *lan) heal() {
	if !l.partitioned.Swap(false) {
		bubble.Settle()
	}
	l.net.Heal()
}

// stall delays all session writes until end is called. Heartbeats pass.
func (l *lan) stall() (end func()) {
	bubble.Settle()
	l.stalled.Store(true)
	return func() {
		l.stalled.Store(false)
		for c := range l.waiting.Range {
			_, _ = c.(*stallingConn).Write(nil) // the reader notices a closed connection
		}
	}
}

func (l *lan) wrap(c net.Conn, err error) (net.Conn, error) {
	if err != nil {
		return nil, err
	}
	return &stallingConn{Conn: c, lan: l}, nil
}

type stallingListener struct {
	net.Listener
	lan *lan
}

func (l stallingListener) Accept() (net.Conn, error) { return l.lan.wrap(l.Listener.Accept()) }

// stallingConn buffers the writes of a session during a stall. The writer must not block, because
// it may hold locks and would stop simulated time.
type stallingConn struct {
	net.Conn
	lan *lan

	mu         sync.Mutex
	heartbeats bool
	held       []byte
}

func (c *stallingConn) Write(b []byte) (int, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.heartbeats = c.heartbeats || bytes.Contains(b, []byte(`"link":"heartbeat"`)) || bytes.Contains(b, []byte(`"beat":`))
	c.held = append(c.held, b...)
	// The kind of a connection is known only after the handshake.
	stalls := c.lan.stalled.Load() && !c.heartbeats && !bytes.HasPrefix(b, []byte("RPL"))
	if stalls {
		c.lan.waiting.Store(c, true)
		stalls = c.lan.stalled.Load() // a stall that has just ended may have missed c
	}
	if stalls || len(c.held) == 0 {
		return len(b), nil
	}
	_, err := c.Conn.Write(c.held)
	c.held = c.held[:0]
	return len(b), err
}
