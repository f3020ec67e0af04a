package connlimit

import (
	"container/list"
	"context"
	"errors"
	"net"
	"sync"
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
	// Max is the maximum number of connections. Required.
	Max int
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
	// OnEvict, if set, is called with each evicted connection and the reason, and with ErrFull for
	// each rejected one. It must not block.
	OnEvict func(c net.Conn, why error)
}

// Limiter limits the connections of one listener, or of several that share a limit.
type Limiter struct {
	o        Options
	reserved *reservedPool // in Options.Files

	mu struct {
		sync.Mutex
		max    int
		inside map[net.Conn]*conn
		left   chan struct{} // closed and replaced by each Release
		on     int           // number of evicted connections that have not left yet
		hosts  map[string]*hostConns
		// Hosts by their number of unauthenticated connections, in the order in which they reached
		// it.
		levels map[int]*list.List
		most   int // highest key in levels
	}
}

// conn is the state of one admitted connection.
type conn struct {
	c          net.Conn
	evict      func()
	loginTimer *time.Timer   // nil: no deadline
	host       *hostConns    // nil once authenticated or evicted
	elem       *list.Element // in host.conns
	evicted    bool
}

// hostConns holds the unauthenticated connections from one remote host.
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
	g := &Limiter{o: o}
	if o.Files != nil {
		g.reserved = o.Files.reserve(o.Reserved)
	}
	g.mu.max = o.Max
	g.mu.inside, g.mu.hosts, g.mu.levels, g.mu.left = map[net.Conn]*conn{}, map[string]*hostConns{}, map[int]*list.List{}, make(chan struct{})
	return g
}

// SetMax changes the connection limit. It does not evict existing connections.
func (g *Limiter) SetMax(n int) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.mu.max = n
}

// Admit admits c as an unauthenticated connection. If the limiter is full, it evicts another
// unauthenticated connection and waits until that has left or ctx is done. After a successful
// Admit, the caller must call Release.
//
// evict is called if c is later evicted. It must interrupt the connection's user without blocking.
// If it is nil, c.Close is used.
func (g *Limiter) Admit(ctx context.Context, c net.Conn, evict func()) error {
	if evict == nil {
		evict = func() { _ = c.Close() }
	}
	for {
		g.mu.Lock()
		if g.acquireSlot() {
			g.addUnauthenticated(&conn{c: c, evict: evict})
			g.mu.Unlock()
			return nil
		}
		var victim *conn
		if g.mu.on == 0 {
			victim = g.chooseVictim()
		}
		left, wait := g.mu.left, victim != nil || g.mu.on > 0 || g.o.WaitWhenFull
		g.mu.Unlock()
		if !wait {
			g.o.OnEvict(c, ErrFull)
			return ErrFull
		}
		if victim != nil {
			g.o.OnEvict(victim.c, ErrFlood)
			victim.evict()
		}
		select {
		case <-left:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

// acquireSlot reports whether one more connection fits. The first connections use the reserved
// descriptors, and each further one takes a descriptor from the shared budget. The caller must hold
// g.mu.
func (g *Limiter) acquireSlot() bool {
	n := len(g.mu.inside)
	return n < g.mu.max && (g.o.Files == nil || g.o.Files.acquire(g.reserved))
}

// addUnauthenticated registers v as an unauthenticated connection. The caller must hold g.mu.
func (g *Limiter) addUnauthenticated(v *conn) {
	g.mu.inside[v.c] = v
	name := RemoteHost(v.c)
	h := g.mu.hosts[name]
	if h == nil {
		h = &hostConns{name: name}
		g.mu.hosts[name] = h
	}
	v.host, v.elem = h, h.conns.PushBack(v)
	g.updateHostRank(h, h.conns.Len()-1)
	if g.o.LoginTimeout > 0 {
		v.loginTimer = time.AfterFunc(g.o.LoginTimeout, func() { g.evictIfUnauthenticated(v) })
	}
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

// removeUnauthenticated removes v from the candidates for eviction, and reports whether it was one.
// The caller must hold g.mu.
func (g *Limiter) removeUnauthenticated(v *conn) bool {
	if v == nil || v.host == nil {
		return false
	}
	h := v.host
	h.conns.Remove(v.elem)
	v.host = nil
	g.updateHostRank(h, h.conns.Len()+1)
	if v.loginTimer != nil {
		v.loginTimer.Stop()
	}
	return true
}

// chooseVictim marks as evicted the oldest unauthenticated connection of the host that has the
// most. It returns that connection, or nil if there is none. The caller must hold g.mu.
func (g *Limiter) chooseVictim() *conn {
	if g.mu.most == 0 {
		return nil
	}
	v := g.mu.levels[g.mu.most].Front().Value.(*hostConns).conns.Front().Value.(*conn)
	g.removeUnauthenticated(v)
	v.evicted = true
	g.mu.on++
	return v
}

// evictIfUnauthenticated evicts v if it is still unauthenticated.
func (g *Limiter) evictIfUnauthenticated(v *conn) {
	g.mu.Lock()
	late := g.removeUnauthenticated(v)
	if late {
		v.evicted = true
		g.mu.on++
	}
	g.mu.Unlock()
	if late {
		g.o.OnEvict(v.c, ErrLoginTimeout)
		v.evict()
	}
}

// MarkAuthenticated protects c from eviction. It returns false if c has already been evicted.
func (g *Limiter) MarkAuthenticated(c net.Conn) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	v := g.mu.inside[c]
	return g.removeUnauthenticated(v) || v != nil && !v.evicted
}

// Release releases the slot of c.
func (g *Limiter) Release(c net.Conn) {
	g.mu.Lock()
	defer g.mu.Unlock()
	v := g.mu.inside[c]
	if v == nil {
		return
	}
	g.removeUnauthenticated(v)
	delete(g.mu.inside, c)
	if v.evicted {
		g.mu.on--
	}
	if g.o.Files != nil {
		g.o.Files.release(g.reserved)
	}
	close(g.mu.left)
	g.mu.left = make(chan struct{})
}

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
