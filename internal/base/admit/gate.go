package admit

import (
	"container/list"
	"context"
	"errors"
	"net"
	"sync"
	"time"
)

// ErrFull is the answer to a connection that there is no place for.
var ErrFull = errors.New("too many connections")

// Why a stranger was turned out.
var (
	ErrFlood = errors.New("too many unauthenticated connections")
	ErrLate  = errors.New("no login in time")
)

// Options configure a Gate. The zero value of a field means its default.
type Options struct {
	// Max is how many connections may be inside. Required.
	Max int
	// Login is how long a stranger may stay. Default 0: as long as there is room.
	Login time.Duration
	// Brief: those who are known leave soon, too, so that Enter waits for one of them where there is nobody to turn out. Otherwise it fails.
	Brief bool
	// Files are shared with the other gates of the process, Keep percent of them are this gate's alone. nil: no bound but Max.
	Files *Files
	Keep  int
	// TurnedOut is told of each stranger that had to leave, and why; of those that found no place, too (ErrFull). It must not block. May be nil.
	TurnedOut func(c net.Conn, why error)
}

// Gate admits the connections of one listener, or of several that share their places.
type Gate struct {
	o    Options
	kept int // places in Files

	mu struct {
		sync.Mutex
		max    int
		inside map[net.Conn]*guest
		left   chan struct{} // closed when somebody leaves
		on     int           // on their way out: turned out, but not gone
		hosts  map[string]*host
		levels map[int]*list.List // hosts by how many strangers each has; the one that came first to that number is in front
		most   int                // the highest level with a host
	}
}

// guest is one connection.
type guest struct {
	c       net.Conn
	out     func()
	late    *time.Timer   // nil: no deadline
	host    *host         // nil: known, or on its way out
	at      *list.Element // in host.guests
	leaving bool
}

// host is where strangers are from.
type host struct {
	name   string
	guests list.List     // oldest first
	at     *list.Element // in its level
}

// New makes a Gate.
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

// SetMax changes how many may be inside. Nobody has to leave for it.
func (g *Gate) SetMax(n int) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.mu.max = n
}

// Enter gives c a place, as a stranger. Where there is none it turns another stranger out and waits until that one has gone, or until ctx ends. out ends the connection under whoever
// uses it, without waiting; nil: Close does. Whoever entered has to Leave.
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

// place finds room for one more. The lock is held. The first ones have the kept places, all others have taken one of Files each.
func (g *Gate) place() bool {
	n := len(g.mu.inside)
	return n < g.mu.max && (g.o.Files == nil || n < g.kept || g.o.Files.take())
}

// admit lets v in. The lock is held.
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

// level puts h where it belongs now that it has one stranger more or less than was. The lock is held.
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

// forget takes v out of those who may be turned out, false if it was not among them. The lock is held.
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

// choose picks who has to go: the oldest stranger of the host that has the most, nil if there is none. The lock is held.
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

// expire turns v out if it is still a stranger.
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

// Known keeps c from being turned out: it has shown who it is. It is false if c was turned out before.
func (g *Gate) Known(c net.Conn) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	v := g.mu.inside[c]
	return g.forget(v) || v != nil && !v.leaving
}

// Leave gives the place of c back.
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

// Len is how many are inside.
func (g *Gate) Len() int {
	g.mu.Lock()
	defer g.mu.Unlock()
	return len(g.mu.inside)
}

// Host is where a connection is from, without the port, which is another one each time.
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
