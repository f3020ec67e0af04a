package sim

import (
	"context"
	"errors"
	"math/rand/v2"
	"net"
	"strings"
	"sync"
	"time"

	"repld/test/support/memnet"
)

// network connects nodes in memory. Each direction between two nodes can be cut separately.
// Buffered data arrives once the link heals, unless one end has given up.
type network struct {
	mu        sync.Mutex
	rng       *rand.Rand
	delay     time.Duration
	jitter    time.Duration
	cuts      map[direction]int // how many faults cut this direction now
	noisy     map[string]int    // how many faults make this node's links noisy
	listeners map[string]*memnet.Listener
	links     map[*link]bool
}

// direction is a one-way path between two nodes.
type direction struct{ from, to string }

// link is a connection between two nodes.
type link struct {
	a, b     string
	ofA, ofB *memnet.Conn
}

func newNetwork(c Config) *network {
	return &network{
		rng: rand.New(rand.NewPCG(c.Seed, 0x0e7)), delay: c.Delay, jitter: c.Jitter,
		cuts: map[direction]int{}, noisy: map[string]int{}, listeners: map[string]*memnet.Listener{}, links: map[*link]bool{},
	}
}

// latency returns how long a chunk takes from one node to another.
func (n *network) latency(from, to string) time.Duration {
	n.mu.Lock()
	defer n.mu.Unlock()
	d := n.delay
	if n.jitter > 0 {
		d += time.Duration(n.rng.Int64N(int64(n.jitter)))
	}
	if n.noisy[from]+n.noisy[to] > 0 {
		d += time.Duration(n.rng.IntN(20)) * time.Millisecond
		if n.rng.IntN(8) == 0 { // lost and retransmitted
			d += 200 * time.Millisecond << n.rng.IntN(3)
		}
	}
	return d
}

// cut adds or removes one cut in one direction.
func (n *network) cut(from, to string, on bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	w := direction{from, to}
	if on {
		n.cuts[w]++
	} else {
		n.cuts[w]--
	}
	held := n.cuts[w] > 0
	for l := range n.links {
		switch w {
		case direction{l.a, l.b}:
			l.ofA.Hold(held)
		case direction{l.b, l.a}:
			l.ofB.Hold(held)
		}
	}
}

// noise turns random delays on a node's links on or off.
func (n *network) noise(node string, on bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if on {
		n.noisy[node]++
	} else {
		n.noisy[node]--
	}
}

// reset breaks a node's connections to peer, or all of them if peer is "". Data in flight is lost.
func (n *network) reset(node, peer string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for l := range n.links {
		if l.a == node && (peer == "" || l.b == peer) || l.b == node && (peer == "" || l.a == peer) {
			l.ofA.Break()
			delete(n.links, l)
		}
	}
}

// endpoint attaches a process to the network. After close, the process cannot reach any other.
type endpoint struct {
	net  *network
	name string
	mu   sync.Mutex
	gone bool
	l    *memnet.Listener
}

// close takes the process off the network at once, as its death does.
func (e *endpoint) close() {
	e.mu.Lock()
	again, l := e.gone, e.l
	e.gone = true
	e.mu.Unlock()
	if again {
		return
	}
	n := e.net
	n.mu.Lock()
	if l != nil && n.listeners[e.name] == l {
		delete(n.listeners, e.name)
	}
	n.mu.Unlock()
	if l != nil {
		_ = l.Close()
	}
	n.reset(e.name, "")
}

func (e *endpoint) closed() bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.gone
}

// listen implements node.Options.Listen.
func (e *endpoint) listen() (net.Listener, error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.gone {
		return nil, memnet.ErrReset
	}
	l := memnet.Listen(addr(e.name))
	e.l = l
	e.net.mu.Lock()
	defer e.net.mu.Unlock()
	e.net.listeners[e.name] = l
	return l, nil
}

// dial implements node.Options.Dial. During a partition it blocks until ctx ends, as TCP would.
func (e *endpoint) dial(ctx context.Context, to string) (net.Conn, error) {
	to, _, _ = strings.Cut(to, ":") // a host has one port
	n := e.net
	pause := time.NewTimer(2 * n.latency(e.name, to))
	defer pause.Stop()
	for {
		select {
		case <-pause.C:
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		}
		n.mu.Lock()
		cut := n.cuts[direction{e.name, to}] > 0 || n.cuts[direction{to, e.name}] > 0
		l := n.listeners[to]
		n.mu.Unlock()
		switch {
		case e.closed():
			return nil, memnet.ErrReset
		case cut:
			pause.Reset(100 * time.Millisecond)
			continue
		case l == nil:
			return nil, errors.New("connection refused")
		}
		return e.connect(l, to)
	}
}

func (e *endpoint) connect(l *memnet.Listener, to string) (net.Conn, error) {
	n := e.net
	here, there := memnet.Pipe(addr(e.name), addr(to), func(int) time.Duration { return n.latency(e.name, to) }, func(int) time.Duration { return n.latency(to, e.name) })
	lk := &link{a: e.name, b: to, ofA: here, ofB: there}
	forget := func() {
		n.mu.Lock()
		defer n.mu.Unlock()
		delete(n.links, lk)
	}
	here.OnBothClosed, there.OnBothClosed = forget, forget
	n.mu.Lock()
	n.links[lk] = true
	n.mu.Unlock()
	if e.closed() || !l.Offer(there) {
		forget()
		here.Break()
		return nil, errors.New("connection refused")
	}
	return here, nil
}

// addr returns an endpoint's address. Clients appear to use the Unix socket, so that a standby may
// forward their commands.
func addr(name string) memnet.Addr {
	if name == clients {
		return memnet.Addr{Kind: "unix", Name: name}
	}
	return memnet.Addr{Kind: "sim", Name: name}
}
