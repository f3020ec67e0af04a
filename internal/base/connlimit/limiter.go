package connlimit

import (
	"cmp"
	"container/list"
	"context"
	"errors"
	"math"
	"net"
	"sync"
	"sync/atomic"
	"time"
)

// ErrFull means that the limiter is full and has no connection to evict.
var ErrFull = errors.New("too many connections")

// Reasons for evicting an unauthenticated connection.
var (
	ErrFlood        = errors.New("too many unauthenticated connections")
	ErrLoginTimeout = errors.New("no login in time")
)

// Options configure a Limiter. The zero value of a field selects its default.
type Options struct {
	// Listener is the kind under which [Rejections] counts. Default [Client].
	Listener Listener
	// Max is the maximum number of connections. Required.
	Max int
	// Grace is how long an unauthenticated connection may be idle before it counts as stalled, and
	// a full limiter evicts it. A flood shortens it. Default 1 s.
	Grace time.Duration
	// LoginTimeout is how long a connection may stay unauthenticated. With the default, 0, it stays
	// until its slot is needed.
	LoginTimeout time.Duration
	// WaitWhenFull makes Admit wait instead of failing if no connection can be evicted. Set it if
	// authenticated connections leave soon too.
	WaitWhenFull bool
	// Files is the descriptor budget shared with the other limiters of the process, and Reserved is
	// this limiter's part of it. If Files is nil, only Max applies.
	Files    *FDBudget
	Reserved Reservation
	// CheckMemory, if set, returns an error that wraps ErrFull while the process has no memory for
	// another connection. A connection must return its memory before [Limiter.Release].
	CheckMemory func() error
	// OnEvict, if set, is called with each evicted connection and the reason, and with ErrFull for
	// each rejected one. It must not block.
	OnEvict func(c net.Conn, why error)
}

// Limiter limits the connections of one listener, or of several that share a limit.
type Limiter struct {
	o        Options
	reserved *reservedPool // in Options.Files
	waiting  atomic.Int32  // calls of Admit

	mu struct {
		*sync.Mutex // that of Options.Files

		max    int
		inside map[net.Conn]*conn
		grace  gracePeriod
		on     int // number of evicted connections that have not left yet
		hosts  map[string]*hostConns
		// Hosts by their number of idle connections, in the order in which they reached it.
		levels map[int]*list.List
		most   int // highest key in levels
	}
}

// conn is the state of one admitted connection.
type conn struct {
	c          net.Conn
	evict      func()
	loginTimer *time.Timer   // nil: no deadline
	host       *hostConns    // nil while it cannot be evicted
	elem       *list.Element // in host.conns
	idleSince  time.Time
	state      connState
	served     bool // it has been authenticated, even if it is idle again
}

type connState int

const (
	idle connState = iota // unauthenticated, and the node waits for it
	busy                  // unauthenticated, and it waits for the node
	authenticated
	evicted
)

// hostConns holds the idle connections from one remote host.
type hostConns struct {
	name  string
	conns list.List     // oldest first
	elem  *list.Element // in its level
}

// New returns a Limiter.
func New(o Options) *Limiter {
	if o.OnEvict == nil {
		o.OnEvict = func(net.Conn, error) {}
	}
	o.Grace = cmp.Or(o.Grace, time.Second)
	if o.Files == nil {
		o.Files, o.Reserved = NewFDBudget(math.MaxInt), Reservation{}
	}
	g := &Limiter{o: o, reserved: o.Files.reserve(o.Reserved)}
	g.mu.Mutex = &o.Files.mu
	g.mu.grace.full = o.Grace
	g.mu.max = o.Max
	g.mu.inside, g.mu.hosts, g.mu.levels = map[net.Conn]*conn{}, map[string]*hostConns{}, map[int]*list.List{}
	return g
}

// SetMax changes the connection limit. It does not evict existing connections.
func (g *Limiter) SetMax(n int) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.mu.max = n
}

// Admit admits c as an unauthenticated connection. If the limiter is full, it waits until another
// connection has left, or has stalled and can be evicted, or until ctx is done. The caller should
// accept nothing meanwhile, so that later connections wait in the kernel's backlog. After a
// successful Admit, the caller must call Release.
//
// evict is called if c is later evicted. It must interrupt the connection's user without blocking.
// If it is nil, c.Close is used.
func (g *Limiter) Admit(ctx context.Context, c net.Conn, evict func()) error {
	if evict == nil {
		evict = func() { _ = c.Close() }
	}
	for {
		g.mu.Lock()
		canMakeRoom, full := g.acquireSlot()
		if full == nil {
			g.add(&conn{c: c, evict: evict})
			g.mu.Unlock()
			return nil
		}
		from := g.chooseLimiter(canMakeRoom)
		if !from.canEvict() && !g.o.WaitWhenFull {
			g.mu.Unlock()
			g.report(c, full)
			return full
		}
		victim, retry := from.chooseVictim()
		if g.o.Files.changed == nil {
			g.o.Files.changed = make(chan struct{})
		}
		changed := g.o.Files.changed
		g.waiting.Add(1)
		g.mu.Unlock()
		if victim != nil {
			from.report(victim.c, ErrFlood)
			victim.evict()
		}
		select {
		case <-changed:
		case <-time.After(retry):
		case <-ctx.Done():
		}
		g.waiting.Add(-1)
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
	}
}

// report counts and reports a connection that is rejected or evicted.
func (g *Limiter) report(c net.Conn, why error) {
	g.o.Listener.CountRejection(why)
	g.o.OnEvict(c, why)
}

// acquireSlot takes a slot for one more connection. If none is free, it returns why, and a function
// that reports whether a connection of another limiter holds what is missing. The first connections
// use the reserved descriptors, and each further one takes a descriptor from the shared budget. The
// caller must hold g.mu.
func (g *Limiter) acquireSlot() (canMakeRoom func(*Limiter) bool, full error) {
	if len(g.mu.inside) >= g.mu.max {
		return func(*Limiter) bool { return false }, ErrFull
	}
	if g.o.CheckMemory != nil {
		if err := g.o.CheckMemory(); err != nil {
			return func(other *Limiter) bool { return other.o.CheckMemory != nil }, err
		}
	}
	if !g.o.Files.acquire(g.reserved) {
		return func(other *Limiter) bool {
			return other.reserved == g.reserved || other.reserved.used > other.reserved.size
		}, ErrFull
	}
	return nil, nil
}

// chooseLimiter returns the limiter that must make room for g: one that is doing so already, or
// else that of the host with the most idle connections. The caller must hold g.mu.
func (g *Limiter) chooseLimiter(canMakeRoom func(*Limiter) bool) *Limiter {
	best := g
	for other := range g.o.Files.users {
		if best.mu.on == 0 && canMakeRoom(other) && (other.mu.on > 0 || other.mu.most > best.mu.most) {
			best = other
		}
	}
	return best
}

// canEvict reports whether a connection of g is idle, or evicted and about to leave. The caller
// must hold g.mu.
func (g *Limiter) canEvict() bool { return g.mu.most > 0 || g.mu.on > 0 }

// add registers v as an unauthenticated connection. The caller must hold g.mu.
func (g *Limiter) add(v *conn) {
	g.mu.inside[v.c] = v
	g.o.Files.users[g] = struct{}{}
	g.setState(v, idle)
	if g.o.LoginTimeout > 0 {
		v.loginTimer = time.AfterFunc(g.o.LoginTimeout, func() { g.evictIfUnauthenticated(v) })
	}
}

// setState changes the state of v, unless v is nil or evicted, and reports whether it did. The
// caller must hold g.mu.
func (g *Limiter) setState(v *conn, to connState) bool {
	if v == nil || v.state == evicted {
		return false
	}
	g.removeIdle(v)
	v.state = to
	switch to {
	case idle:
		g.addIdle(v)
	case authenticated:
		v.served = true
		v.stopLoginTimer()
		g.mu.grace.endWait()
		g.o.Files.wake()
	case evicted:
		g.mu.on++
	case busy:
		if g.mu.most == 0 {
			g.o.Files.wake() // nothing is left to wait for
		}
	}
	return true
}

func (v *conn) stopLoginTimer() {
	if v.loginTimer != nil {
		v.loginTimer.Stop()
	}
}

// addIdle makes v the newest candidate for eviction. The caller must hold g.mu.
func (g *Limiter) addIdle(v *conn) {
	if g.mu.most == 0 {
		g.o.Files.wake()
	}
	v.idleSince = time.Now()
	name := RemoteHost(v.c)
	h := g.mu.hosts[name]
	if h == nil {
		h = &hostConns{name: name}
		g.mu.hosts[name] = h
	}
	v.host, v.elem = h, h.conns.PushBack(v)
	g.updateHostRank(h, h.conns.Len()-1)
}

// updateHostRank moves h to the right level after its connection count has changed by one. was is
// the previous count. The caller must hold g.mu.
func (g *Limiter) updateHostRank(h *hostConns, was int) {
	if h.elem != nil {
		g.mu.levels[was].Remove(h.elem)
		if g.mu.levels[was].Len() == 0 {
			delete(g.mu.levels, was)
		}
		h.elem = nil
	}
	now := h.conns.Len()
	if now == 0 {
		delete(g.mu.hosts, h.name)
	} else {
		if g.mu.levels[now] == nil {
			g.mu.levels[now] = list.New()
		}
		h.elem = g.mu.levels[now].PushBack(h)
	}
	if now > g.mu.most || was == g.mu.most && g.mu.levels[was] == nil {
		g.mu.most = now
	}
}

// removeIdle removes v from the candidates for eviction, if it is one. The caller must hold g.mu.
func (g *Limiter) removeIdle(v *conn) {
	if h := v.host; h != nil {
		h.conns.Remove(v.elem)
		v.host = nil
		g.updateHostRank(h, h.conns.Len()+1)
	}
}

// chooseVictim looks at the oldest idle connection of the host that has the most. If that has
// stalled, it marks it as evicted and returns it. It also returns when to look again. The caller
// must hold g.mu.
func (g *Limiter) chooseVictim() (victim *conn, retry time.Duration) {
	if g.mu.most == 0 || g.mu.on > 0 {
		return nil, g.o.Grace
	}
	v := g.mu.levels[g.mu.most].Front().Value.(*hostConns).conns.Front().Value.(*conn)
	if rest := g.mu.grace.beginWait(v.idleSince); rest > 0 {
		return nil, rest
	}
	g.setState(v, evicted)
	return v, g.o.Grace
}

// evictIfUnauthenticated evicts v if it is still unauthenticated.
func (g *Limiter) evictIfUnauthenticated(v *conn) {
	g.mu.Lock()
	late := g.mu.inside[v.c] == v && v.state != authenticated && g.setState(v, evicted)
	g.mu.Unlock()
	if late {
		g.report(v.c, ErrLoginTimeout)
		v.evict()
	}
}

// MarkAuthenticated protects c from eviction. It returns false if c has already been evicted.
func (g *Limiter) MarkAuthenticated(c net.Conn) bool { return g.mark(c, authenticated) }

// MarkBusy records that c waits for the node, so it does not count as stalled until
// [Limiter.MarkIdle]. It is for limiters with WaitWhenFull.
func (g *Limiter) MarkBusy(c net.Conn) { g.mark(c, busy) }

// MarkIdle records that the node waits for c again, and starts a new grace period.
func (g *Limiter) MarkIdle(c net.Conn) { g.mark(c, idle) }

func (g *Limiter) mark(c net.Conn, state connState) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.setState(g.mu.inside[c], state)
}

// Release releases the slot of c.
func (g *Limiter) Release(c net.Conn) {
	g.mu.Lock()
	defer g.mu.Unlock()
	v := g.mu.inside[c]
	if v == nil {
		return
	}
	g.removeIdle(v)
	v.stopLoginTimer()
	delete(g.mu.inside, c)
	if v.served && v.state != evicted {
		g.mu.grace.endWait()
	} else {
		g.mu.grace.endWaitInVain()
	}
	if v.state == evicted {
		g.mu.on--
	}
	if len(g.mu.inside) == 0 {
		delete(g.o.Files.users, g)
	}
	g.o.Files.release(g.reserved)
	g.o.Files.wake()
}

// HasWaiters reports whether a new connection waits for a slot.
func (g *Limiter) HasWaiters() bool { return g.waiting.Load() > 0 }

// Len returns the number of admitted connections.
func (g *Limiter) Len() int {
	g.mu.Lock()
	defer g.mu.Unlock()
	return len(g.mu.inside)
}

// RemoteHost returns the remote address of c without the port, which differs for each connection.
func RemoteHost(c net.Conn) string {
	a := c.RemoteAddr()
	if a == nil {
		return ""
	}
	h, _, err := net.SplitHostPort(a.String())
	if err != nil {
		return a.String()
	}
	return h
}
