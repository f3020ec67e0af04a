package heartbeat

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"repld/failover"
	"repld/internal/base/grid"
)

const (
	// DozingBeat is in how many intervals a link of a dozing group has its turn.
	DozingBeat = 10
	// unanswered is after how many turns without an answer a circle wakes its groups.
	unanswered = 2
)

// Turns has the links of a process's dozing groups beat in turns: each group seldom, and yet a peer's process is asked in every interval. The zero value is ready.
//
// A circle decides nothing. When its peer falls silent it wakes its groups, and each finds out for itself.
type Turns struct {
	mu      sync.Mutex
	circles map[circleKey]*circle // each has links, and a goroutine
}

// circleKey names one process on one path: a name at another address may be another one.
type circleKey struct {
	to       Path
	interval time.Duration
}

type circle struct {
	answered atomic.Int64  // when the last answer came, on any link
	links    []*link       // whose turn is next comes first
	empty    chan struct{} // closed when the last link has left
}

// seat is what a link has to do with its circle.
type seat struct {
	circle  atomic.Pointer[circle] // nil while its group is awake
	vouched atomic.Int64           // circle.answered when it left
	waited  atomic.Int64           // turns since it was told to beat, 0 once that is answered
}

// answer notes that a beat was answered.
func (s *seat) answer(at int64) {
	s.waited.Store(0)
	if c := s.circle.Load(); c != nil {
		c.answer(at)
	}
}

func (c *circle) answer(at int64) {
	for was := c.answered.Load(); was < at && !c.answered.CompareAndSwap(was, at); {
		was = c.answered.Load()
	}
}

// vouch is when the peer's process was last known to answer while this link had a seat, 0 if it never had one.
func (s *seat) vouch() failover.Mono {
	if c := s.circle.Load(); c != nil {
		return failover.Mono(c.answered.Load())
	}
	return failover.Mono(s.vouched.Load())
}

func (l *link) key() circleKey { return circleKey{l.to, l.agent.o.Interval} }

func (t *Turns) join(l *link) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.circles == nil {
		t.circles = map[circleKey]*circle{}
	}
	c := t.circles[l.key()]
	if c == nil {
		c = &circle{empty: make(chan struct{})}
		t.circles[l.key()] = c
		go t.run(c, l.agent.o.Interval)
	}
	c.links = append(c.links, l)
	c.answer(l.heard.Load())
	l.seat.waited.Store(0)
	l.seat.circle.Store(c)
}

func (t *Turns) leave(l *link) {
	t.mu.Lock()
	defer t.mu.Unlock()
	c := l.seat.circle.Load()
	if c == nil {
		return // a path that is named twice
	}
	l.seat.vouched.Store(c.answered.Load())
	l.seat.circle.Store(nil)
	if c.links = slices.DeleteFunc(c.links, func(x *link) bool { return x == l }); len(c.links) == 0 {
		delete(t.circles, l.key())
		close(c.empty)
	}
}

// run gives turns while the circle has links.
func (t *Turns) run(c *circle, interval time.Duration) {
	tick := grid.NewTicker(interval)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
		case <-c.empty:
			return
		}
		for _, l := range t.turn(c, interval) {
			l.agent.o.Bell.Ring() // not under mu: the link leaves
		}
	}
}

// turn has the next links beat, or returns those that are to be woken: all, since one link cannot tell its own trouble from the machine's.
func (t *Turns) turn(c *circle, interval time.Duration) (wake []*link) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if len(c.links) == 0 {
		return nil
	}
	// By the clock as well as by turns: a process that stood still had none.
	late := time.Duration(int64(c.links[0].agent.o.Clock())-c.answered.Load()) > (unanswered+2)*interval
	for _, l := range c.links {
		if n := l.seat.waited.Load(); n > 0 && l.seat.waited.CompareAndSwap(n, n+1) && n >= unanswered {
			late = true
		}
	}
	if late {
		return slices.Clone(c.links)
	}
	for range (len(c.links) + DozingBeat - 1) / DozingBeat {
		l := c.links[0]
		copy(c.links, c.links[1:])
		c.links[len(c.links)-1] = l
		l.seat.waited.CompareAndSwap(0, 1)
		l.beat()
	}
	return nil
}

// doze seats the links of a group that begins to doze, and has them tell the peers when that ends. The bell calls it, once at a time.
func (a *Agent) doze(on bool) {
	for _, l := range a.seated {
		a.o.Turns.leave(l)
	}
	a.seated = nil
	if on {
		a.seated = slices.Collect(a.each)
	}
	for _, l := range a.seated {
		a.o.Turns.join(l)
	}
	if !on {
		a.Kick()
	}
}

// Vouched is when a peer's process was last known to answer while this group dozed, by a beat of any group; 0 if it never dozed.
func (a *Agent) Vouched(peer string) (at failover.Mono) {
	for _, l := range a.paths(peer) {
		at = max(at, l.seat.vouch())
	}
	return at
}
