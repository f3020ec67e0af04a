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
	// QuiescedIntervals is the maximum number of intervals between heartbeats on a link of a
	// quiesced group.
	DozingBeat = 10
	// maxMissedTicks is the number of ticks without a response after which a rotation wakes its
	// groups.
	unanswered = 2
)

// RoundRobin rotates heartbeats among the links of a process's quiesced groups. Each group sends
// rarely, but each peer process is still contacted in every interval. The zero value is ready to
// use.
//
// A rotation does not detect failures. If its peer stops responding, it wakes its groups, and each
// runs its own detection.
type Turns struct {
	mu      sync.Mutex
	circles map[circleKey]*circle // each has at least one link and its own goroutine
}

// rotationKey identifies one process on one path. The same name at another address may be a
// different process.
type circleKey struct {
	to       Path
	interval time.Duration
}

type circle struct {
	answered atomic.Int64  // time of the last response on any link
	links    []*link       // the next link to send comes first
	empty    chan struct{} // closed when the last link has left
}

// rotationSlot is a link's state in its rotation.
type seat struct {
	circle  atomic.Pointer[circle] // nil while its group is awake
	vouched atomic.Int64           // the rotation's lastResponse when the link left it
	waited  atomic.Int64           // ticks since a heartbeat was triggered; 0 after the response
}

// recordResponse records the response to a heartbeat.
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

// lastAlive returns when the peer's process last responded while this link was in a rotation, or 0
// if it never was in one.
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
		return // duplicate path
	}
	l.seat.vouched.Store(c.answered.Load())
	l.seat.circle.Store(nil)
	if c.links = slices.DeleteFunc(c.links, func(x *link) bool { return x == l }); len(c.links) == 0 {
		delete(t.circles, l.key())
		close(c.empty)
	}
}

// run advances the rotation until it is empty.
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
			l.agent.o.Bell.Ring() // must not hold mu, because waking calls leave
		}
	}
}

// advance triggers heartbeats on the next links. If a response is overdue, it instead returns the
// links to wake. These are all links, because one link cannot distinguish its own failure from that
// of the machine.
func (t *Turns) turn(c *circle, interval time.Duration) (wake []*link) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if len(c.links) == 0 {
		return nil
	}
	// Check the clock as well as the tick counts, because a paused process has no ticks.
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

// setQuiesced adds the group's links to their rotations when the group quiesces. When it wakes,
// setQuiesced removes them and notifies the peers. The activity signal serializes the calls.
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

// LastAlive returns when a peer's process last responded to any group's heartbeat while this group
// was quiesced, or 0 if this group has never quiesced.
func (a *Agent) Vouched(peer string) (at failover.Mono) {
	for _, l := range a.paths(peer) {
		at = max(at, l.seat.vouch())
	}
	return at
}
