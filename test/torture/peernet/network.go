package peernet

import (
	"bytes"
	"fmt"
	"io"
	"net"
	"sync"
	"time"
)

// connectTimeout limits dialing a node, and waiting for the dialer's preface.
const connectTimeout = 10 * time.Second

type direction struct{ from, to string }

func (d direction) reverse() direction { return direction{d.to, d.from} }

// connection is a relayed connection between two nodes.
type connection struct {
	direction        // from the dialer to the acceptor
	dialer, acceptor net.Conn
	closed           bool // guarded by Network.mu
}

// Network holds the relays of one cluster. It is safe for concurrent use.
type Network struct {
	running sync.WaitGroup
	changed *sync.Cond // signaled when a direction is unblocked or a connection is closed
	mu      struct {
		sync.Mutex
		listeners   map[string]net.Listener
		connections map[*connection]bool
		blocked     map[direction]bool
		joinTarget  string // see DelayJoins
		joins       int
		closed      bool
	}
}

// New returns a network without nodes.
func New() *Network {
	n := &Network{}
	n.changed = sync.NewCond(&n.mu)
	n.mu.listeners = map[string]net.Listener{}
	n.mu.connections = map[*connection]bool{}
	n.mu.blocked = map[direction]bool{}
	return n
}

// Attach relays connections from addr, which the peers dial, to target, where the node listens.
func (n *Network) Attach(node, addr, target string) error {
	l, err := net.Listen("tcp", addr)
	if err != nil {
		return fmt.Errorf("relay of node %s: %w", node, err)
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	n.mu.listeners[node] = l
	n.running.Go(func() {
		for {
			conn, err := l.Accept()
			if err != nil {
				return
			}
			n.running.Go(func() { n.relay(conn, node, target) })
		}
	})
	return nil
}

// Detach refuses new connections to a node. Its process must have ended, because the peers treat a
// refusal as proof of that and do not wait for the lease to expire.
func (n *Network) Detach(node string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if l := n.mu.listeners[node]; l != nil {
		_ = l.Close()
		delete(n.mu.listeners, node)
	}
}

// Block holds back all bytes from one node to another until Heal, whichever of them dialed.
func (n *Network) Block(from, to string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.mu.blocked[direction{from, to}] = true
}

// Disconnect closes the connections between two nodes and discards the bytes that were held back.
func (n *Network) Disconnect(a, b string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	d := direction{a, b}
	for c := range n.mu.connections {
		if c.direction == d || c.direction == d.reverse() {
			n.closeLocked(c)
		}
	}
}

// Heal ends Block and DelayJoins. Join requests that are already delayed stay delayed.
func (n *Network) Heal() {
	n.mu.Lock()
	defer n.mu.Unlock()
	clear(n.mu.blocked)
	n.mu.joinTarget = ""
	n.changed.Broadcast()
}

// Close stops all relays and waits for them.
func (n *Network) Close() {
	n.mu.Lock()
	n.mu.closed = true
	for _, l := range n.mu.listeners {
		_ = l.Close()
	}
	for c := range n.mu.connections {
		n.closeLocked(c)
	}
	n.mu.Unlock()
	n.running.Wait()
}

func (n *Network) closeLocked(c *connection) {
	c.closed = true
	_ = c.dialer.Close()
	_ = c.acceptor.Close()
	delete(n.mu.connections, c)
	n.changed.Broadcast()
}

func (n *Network) relay(dialer net.Conn, node, target string) {
	defer func() { _ = dialer.Close() }()
	_ = dialer.SetReadDeadline(time.Now().Add(connectTimeout))
	p, request, err := readPreface(dialer)
	if err != nil {
		return
	}
	_ = dialer.SetReadDeadline(time.Time{})
	if p.Link == joinLink && n.delaysJoin(node) {
		_, _ = dialer.Write(lastJoinReply(target, request)) // after an error the node asks again
		return
	}
	acceptor, err := net.DialTimeout("tcp", target, connectTimeout)
	if err != nil {
		return
	}
	c := &connection{direction: direction{p.Node, node}, dialer: dialer, acceptor: acceptor}
	n.mu.Lock()
	n.mu.connections[c] = true
	if n.mu.closed {
		n.closeLocked(c)
	}
	n.mu.Unlock()
	n.running.Go(func() { n.forward(c, c.reverse(), dialer, acceptor) })
	n.forward(c, c.direction, acceptor, io.MultiReader(bytes.NewReader(request), dialer))
}

// forward copies one direction of c and then closes c. Block holds back the end of the stream too.
func (n *Network) forward(c *connection, d direction, dst io.Writer, src io.Reader) {
	buf := make([]byte, 16<<10)
	for {
		size, readErr := src.Read(buf)
		n.mu.Lock()
		for n.mu.blocked[d] && !c.closed {
			n.changed.Wait()
		}
		n.mu.Unlock()
		if _, err := dst.Write(buf[:size]); err != nil || readErr != nil {
			break
		}
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	n.closeLocked(c)
}
