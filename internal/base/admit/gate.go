package admit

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
	ErrFlood = errors.New("too many unauthenticated connections")
	ErrLate  = errors.New("no login in time")
)

// Options configure a Limiter. The zero value of a field selects its default.
type Options struct {
	// Max is the maximum number of connections. Required.
	Max int
	// LoginTimeout is how long a connection may stay unauthenticated. With the default, 0, it stays
	// until its slot is needed.
	Login time.Duration
	// WaitWhenFull makes Enter wait instead of failing if no connection can be evicted. Set it if
	// authenticated connections leave soon too.
	Brief bool
	// Files is the descriptor budget shared with the other limiters of the process. ReservedPercent
	// of it is reserved for this limiter. If Files is nil, only Max applies.
	Files *Files
	Keep  int
	// OnEvict, if set, is called with each evicted connection and the reason, and with ErrFull for
	// each rejected one. It must not block.
	TurnedOut func(c net.Conn, why error)
}

// Limiter limits the connections of one listener, or of several that share a limit.
type Gate struct {
	o    Options
	kept int // descriptors reserved in Options.Files

	mu struct {
		sync.Mutex
		max    int
		inside map[net.Conn]*guest
		left   chan struct{} // closed and replaced by each Leave
		on     int           // number of evicted connections that have not left yet
		hosts  map[string]*host
		levels map[int]*list.List // hosts by their number of unauthenticated connections, in the order in which they reached it
		most   int                // highest key in levels
	}
}

// conn is the state of one admitted connection.
type guest struct {
	c       net.Conn
	out     func()
	late    *time.Timer   // nil: no deadline
	host    *host         // nil once authenticated or evicted
	at      *list.Element // in host.conns
	leaving bool
}

// host holds the unauthenticated connections from one remote host.
type host struct {
	name   string
	guests list.List     // oldest first
	at     *list.Element // in its level
}

// New returns a Limiter.
func New(o Options) *Gate {
	if o.TurnedOut == nil {
		o.TurnedOut = func(net.Conn, error) {}
	}
	g := &Gate{o: o}
	if o.Files != nil {
		g.kept = o.Files.keep(o.Keep)
	}
	g.mu.max = o.Max
	g.mu.inside, g.mu.hosts, g.mu.levels, g.mu.left = map[net.Conn]*guest{}, map[string]*host{}, map[int]*list.List{}, make(chan struct{})
	return g
}

// SetMax changes the connection limit. It does not evict existing connections.
func (g *Gate) SetMax(n int) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.mu.max = n
}

// Enter admits c as an unauthenticated connection. If the limiter is full, it evicts another
// unauthenticated connection and waits until that has left or ctx is done. After a successful
// Enter, the caller must call Leave.
//
// evict is called if c is later evicted. It must interrupt the connection's user without blocking.
// If it is nil, c.Close is used.
func (g *Gate) Enter(ctx context.Context, c net.Conn, out func()) error {
	if out == nil {
		out = func() { _ = c.Close() }
	}
	for {
		g.mu.Lock()
		if g.place() {
			g.admit(&guest{c: c, out: out})
			g.mu.Unlock()
			return nil
		}
		var victim *guest
		if g.mu.on == 0 {
			victim = g.choose()
		}
		left, wait := g.mu.left, victim != nil || g.mu.on > 0 || g.o.Brief
		g.mu.Unlock()
		if !wait {
			g.o.TurnedOut(c, ErrFull)
			return ErrFull
		}
		if victim != nil {
			g.o.TurnedOut(victim.c, ErrFlood)
			victim.out()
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
func (g *Gate) place() bool {
	n := len(g.mu.inside)
	return n < g.mu.max && (g.o.Files == nil || n < g.kept || g.o.Files.take())
}

// admit registers v as an unauthenticated connection. The caller must hold g.mu.
func (g *Gate) admit(v *guest) {
	g.mu.inside[v.c] = v
	name := Host(v.c)
	h := g.mu.hosts[name]
	if h == nil {
		h = &host{name: name}
		g.mu.hosts[name] = h
	}
	v.host, v.at = h, h.guests.PushBack(v)
	g.level(h, h.guests.Len()-1)
	if g.o.Login > 0 {
		v.late = time.AfterFunc(g.o.Login, func() { g.expire(v) })
	}
}

// updateLevel moves h to the right level after its connection count has changed by one. was is the
// previous count. The caller must hold g.mu.
func (g *Gate) level(h *host, was int) {
	if h.at != nil {
		g.mu.levels[was].Remove(h.at)
		if g.mu.levels[was].Len() == 0 {
			delete(g.mu.levels, was)
		}
		h.at = nil
	}
	now := h.guests.Len()
	if now == 0 {
		delete(g.mu.hosts, h.name)
	} else {
		if g.mu.levels[now] == nil {
			g.mu.levels[now] = list.New()
		}
		h.at = g.mu.levels[now].PushBack(h)
	}
	if now > g.mu.most || was == g.mu.most && g.mu.levels[was] == nil {
		g.mu.most = now
	}
}

// removeUnauthenticated removes v from the candidates for eviction, and reports whether it was one.
// The caller must hold g.mu.
func (g *Gate) forget(v *guest) bool {
	if v == nil || v.host == nil {
		return false
	}
	h := v.host
	h.guests.Remove(v.at)
	v.host = nil
	g.level(h, h.guests.Len()+1)
	if v.late != nil {
		v.late.Stop()
	}
	return true
}

// chooseVictim marks as evicted the oldest unauthenticated connection of the host that has the
// most. It returns that connection, or nil if there is none. The caller must hold g.mu.
func (g *Gate) choose() *guest {
	if g.mu.most == 0 {
		return nil
	}
	v := g.mu.levels[g.mu.most].Front().Value.(*host).guests.Front().Value.(*guest)
	g.forget(v)
	v.leaving = true
	g.mu.on++
	return v
}

// expire evicts v if it is still unauthenticated.
func (g *Gate) expire(v *guest) {
	g.mu.Lock()
	late := g.forget(v)
	if late {
		v.leaving = true
		g.mu.on++
	}
	g.mu.Unlock()
	if late {
		g.o.TurnedOut(v.c, ErrLate)
		v.out()
	}
}

// MarkAuthenticated protects c from eviction. It returns false if c has already been evicted.
func (g *Gate) Known(c net.Conn) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	v := g.mu.inside[c]
	return g.forget(v) || v != nil && !v.leaving
}

// Leave releases the slot of c.
func (g *Gate) Leave(c net.Conn) {
	g.mu.Lock()
	defer g.mu.Unlock()
	v := g.mu.inside[c]
	if v == nil {
		return
	}
	g.forget(v)
	delete(g.mu.inside, c)
	if v.leaving {
		g.mu.on--
	}
	if g.o.Files != nil && len(g.mu.inside) >= g.kept {
		g.o.Files.give()
	}
	close(g.mu.left)
	g.mu.left = make(chan struct{})
}

// Len returns the number of admitted connections.
func (g *Gate) Len() int {
	g.mu.Lock()
	defer g.mu.Unlock()
	return len(g.mu.inside)
}

// Host returns the remote address of c without the port, which differs for each connection.
func Host(c net.Conn) string {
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
