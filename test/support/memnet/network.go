package memnet

import (
	"cmp"
	"context"
	"errors"
	"net"
	"sync"
	"time"

	"repld/internal/base/sleep"
)

// redialInterval is how often a dial checks whether a partition has ended.
const redialInterval = 100 * time.Millisecond

// ErrNoRoute is a failure of a dial that says nothing about the peer.
var ErrNoRoute = errors.New("no route")

// Options describe a [Network].
type Options struct {
	// Latency returns how long the next write takes. The default is no time.
	Latency func(from, to string) time.Duration
	// Kind returns the [Addr.Kind] of an endpoint. The default is "sim".
	Kind func(name string) string
	// Refused is the error of a dial where nothing listens. A node takes syscall.ECONNREFUSED as
	// evidence that its peer is down. The default gives no such evidence.
	Refused error
	// Unknown replaces Refused for a name that has never listened, or whose endpoint is closed.
	Unknown error
}

// Network connects named endpoints. Each direction between two of them can be cut separately.
// Buffered data arrives once the link heals, unless one end has given up.
type Network struct {
	o Options

	mu        sync.Mutex
	cuts      map[direction]int // how many faults cut this direction
	dropped   map[direction]bool
	rejected  map[direction]bool
	down      bool
	listening map[string]*Endpoint
	links     map[*link]bool
}

type direction struct{ from, to string }

// link is a connection that a has dialed.
type link struct {
	a, b     *Endpoint
	ofA, ofB *Conn
}

// NewNetwork returns a network without endpoints.
func NewNetwork(o Options) *Network {
	if o.Latency == nil {
		o.Latency = func(_, _ string) time.Duration { return 0 }
	}
	if o.Kind == nil {
		o.Kind = func(string) string { return "sim" }
	}
	o.Refused = cmp.Or(o.Refused, errors.New("connection refused"))
	o.Unknown = cmp.Or(o.Unknown, o.Refused)
	return &Network{
		o: o, listening: map[string]*Endpoint{}, links: map[*link]bool{},
		cuts: map[direction]int{}, dropped: map[direction]bool{}, rejected: map[direction]bool{},
	}
}

// Cut adds or removes one cut of a direction. Data flows when all its cuts are removed.
func (n *Network) Cut(from, to string, on bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if on {
		n.cuts[direction{from, to}]++
	} else {
		n.cuts[direction{from, to}]--
	}
	n.holdLocked()
}

// holdLocked applies cuts and silence to the existing connections.
func (n *Network) holdLocked() {
	for l := range n.links {
		silent := l.a.silent || l.b.silent
		l.ofA.Hold(silent || n.cuts[direction{l.a.name, l.b.name}] > 0)
		l.ofB.Hold(silent || n.cuts[direction{l.b.name, l.a.name}] > 0)
	}
}

// Reset breaks a node's connections to peer, or all of them if peer is "". Data in flight is lost.
func (n *Network) Reset(node, peer string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.breakLocked(func(one, other *Endpoint) bool { return one.name == node && (peer == "" || other.name == peer) })
}

func (n *Network) breakLocked(between func(one, other *Endpoint) bool) {
	for l := range n.links {
		if between(l.a, l.b) || between(l.b, l.a) {
			l.ofA.Break()
			delete(n.links, l)
		}
	}
}

// Endpoint attaches one process to a network. A restarted process gets a new one of the same name.
type Endpoint struct {
	net  *Network
	name string

	// Guarded by net.mu.
	listener       *Listener
	silent, closed bool
}

// Attach returns a new endpoint.
func (n *Network) Attach(name string) *Endpoint { return &Endpoint{net: n, name: name} }

func (e *Endpoint) addr() Addr { return Addr{Kind: e.net.o.Kind(e.name), Name: e.name} }

// Silence suspends or resumes all traffic of e. To its peers the process looks paused.
func (e *Endpoint) Silence(on bool) {
	e.net.mu.Lock()
	defer e.net.mu.Unlock()
	e.silent = on
	e.net.holdLocked()
}

// Close takes the process off the network at once and for good, as its death does.
func (e *Endpoint) Close() {
	n := e.net
	n.mu.Lock()
	e.closed = true
	if n.listening[e.name] == e {
		delete(n.listening, e.name)
	}
	n.breakLocked(func(one, _ *Endpoint) bool { return one == e })
	n.mu.Unlock()
	if e.listener != nil { // it cannot change any more
		_ = e.listener.Close()
	}
}

// Closed reports whether [Endpoint.Close] was called.
func (e *Endpoint) Closed() bool {
	e.net.mu.Lock()
	defer e.net.mu.Unlock()
	return e.closed
}

// Listen receives the connections to e's name. It fails only if e is closed.
func (e *Endpoint) Listen() (net.Listener, error) {
	e.net.mu.Lock()
	defer e.net.mu.Unlock()
	if e.closed {
		return nil, ErrReset
	}
	e.listener = Listen(e.addr())
	e.net.listening[e.name] = e
	return e.listener, nil
}

var errPartitioned = errors.New("partitioned")

// Dial connects to a name. Like TCP, it takes a round trip, and waits during a partition.
func (e *Endpoint) Dial(ctx context.Context, to string) (net.Conn, error) {
	for pause := 2 * e.net.o.Latency(e.name, to); ; pause = redialInterval {
		if err := sleep.For(ctx, pause); err != nil {
			return nil, err
		}
		if conn, err := e.connect(to, e.net.delay(e.name, to), e.net.delay(to, e.name)); !errors.Is(err, errPartitioned) {
			return conn, err
		}
	}
}

// DialOnce connects at once, over a link with its own delay. During a partition it does not try
// again, and fails when ctx is done.
func (e *Endpoint) DialOnce(ctx context.Context, to string, delay Delay) (net.Conn, error) {
	conn, err := e.connect(to, delay, delay)
	if errors.Is(err, errPartitioned) {
		<-ctx.Done()
		return nil, ctx.Err()
	}
	return conn, err
}

func (e *Endpoint) connect(to string, there, back Delay) (net.Conn, error) {
	n := e.net
	n.mu.Lock()
	defer n.mu.Unlock()
	peer := n.listening[to]
	switch {
	case e.closed:
		return nil, ErrReset
	case n.down:
		return nil, ErrNoRoute
	case n.rejected[direction{e.name, to}]:
		return nil, n.o.Refused
	case e.silent, peer != nil && peer.silent, n.cuts[direction{e.name, to}] > 0, n.cuts[direction{to, e.name}] > 0:
		return nil, errPartitioned
	case peer == nil:
		return nil, n.o.Unknown
	case n.dropped[direction{e.name, to}], n.dropped[direction{to, e.name}]:
		return nil, errPartitioned
	}
	l := &link{a: e, b: peer}
	l.ofA, l.ofB = Pipe(e.addr(), peer.addr(), there, back)
	forget := func() {
		n.mu.Lock()
		defer n.mu.Unlock()
		delete(n.links, l)
	}
	l.ofA.onBothClosed, l.ofB.onBothClosed = forget, forget
	if !peer.listener.Offer(l.ofB) {
		return nil, n.o.Refused
	}
	n.links[l] = true
	return l.ofA, nil
}

func (n *Network) delay(from, to string) Delay {
	return func(int) time.Duration { return n.o.Latency(from, to) }
}
