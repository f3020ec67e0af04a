package heartbeat

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"repld/failover"
	"repld/internal/base/aligntick"
)

const (
	// QuiescedIntervals is the maximum number of intervals between heartbeats on a link of a
	// quiesced group.
	QuiescedIntervals = 10
	// maxMissedTicks is the number of ticks without a response after which a rotation wakes its
	// groups.
	maxMissedTicks = 2
)

// RoundRobin rotates heartbeats among the links of a process's quiesced groups. Each group sends
// rarely, but each peer process is still contacted in every interval. The zero value is ready to
// use.
//
// A rotation does not detect failures. If its peer stops responding, it wakes its groups, and each
// runs its own detection.
type RoundRobin struct {
	mu        sync.Mutex
	rotations map[rotationKey]*rotation // each has at least one link and its own goroutine
}

// rotationKey identifies one process on one path. The same name at another address may be a
// different process.
type rotationKey struct {
	to       Path
	interval time.Duration
}

type rotation struct {
	lastResponse atomic.Int64  // time of the last response on any link
	links        []*link       // the next link to send comes first
	empty        chan struct{} // closed when the last link has left
}

// rotationSlot is a link's state in its rotation.
type rotationSlot struct {
	rotation     atomic.Pointer[rotation] // nil while its group is awake
	lastResponse atomic.Int64             // the rotation's lastResponse when the link left it
	// Ticks since a heartbeat was triggered; 0 after the response.
	waited atomic.Int64
}

// recordResponse records the response to a heartbeat.
func (s *rotationSlot) recordResponse(at int64) {
	s.waited.Store(0)
	if c := s.rotation.Load(); c != nil {
		c.recordResponse(at)
	}
}

func (c *rotation) recordResponse(at int64) {
	for was := c.lastResponse.Load(); was < at && !c.lastResponse.CompareAndSwap(was, at); {
		was = c.lastResponse.Load()
	}
}

// lastAlive returns when the peer's process last responded while this link was in a rotation, or 0
// if it never was in one.
func (s *rotationSlot) lastAlive() failover.Mono {
	if c := s.rotation.Load(); c != nil {
		return failover.Mono(c.lastResponse.Load())
	}
	return failover.Mono(s.lastResponse.Load())
}

func (l *link) key() rotationKey { return rotationKey{l.to, l.agent.o.Interval} }

func (t *RoundRobin) join(l *link) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.rotations == nil {
		t.rotations = map[rotationKey]*rotation{}
	}
	c := t.rotations[l.key()]
	if c == nil {
		c = &rotation{empty: make(chan struct{})}
		t.rotations[l.key()] = c
		go t.run(c, l.agent.o.Interval)
	}
	c.links = append(c.links, l)
	c.recordResponse(l.lastResponse.Load())
	l.slot.waited.Store(0)
	l.slot.rotation.Store(c)
}

func (t *RoundRobin) leave(l *link) {
	t.mu.Lock()
	defer t.mu.Unlock()
	c := l.slot.rotation.Load()
	if c == nil {
		return // duplicate path
	}
	l.slot.lastResponse.Store(c.lastResponse.Load())
	l.slot.rotation.Store(nil)
	if c.links = slices.DeleteFunc(c.links, func(x *link) bool { return x == l }); len(c.links) == 0 {
		delete(t.rotations, l.key())
		close(c.empty)
	}
}

// run advances the rotation until it is empty.
func (t *RoundRobin) run(c *rotation, interval time.Duration) {
	tick := aligntick.NewTicker(interval)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
		case <-c.empty:
			return
		}
		for _, l := range t.advance(c, interval) {
			l.agent.o.Quiescence.Wake() // must not hold mu, because waking calls leave
		}
	}
}

// advance triggers heartbeats on the next links. If a response is overdue, it instead returns the
// links to wake. These are all links, because one link cannot distinguish its own failure from that
// of the machine.
func (t *RoundRobin) advance(c *rotation, interval time.Duration) (wake []*link) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if len(c.links) == 0 {
		return nil
	}
	// Check the clock as well as the tick counts, because a paused process has no ticks.
	late := time.Duration(int64(c.links[0].agent.o.Clock())-c.lastResponse.Load()) > (maxMissedTicks+2)*interval
	for _, l := range c.links {
		if n := l.slot.waited.Load(); n > 0 && l.slot.waited.CompareAndSwap(n, n+1) && n >= maxMissedTicks {
			late = true
		}
	}
	if late {
		return slices.Clone(c.links)
	}
	for range (len(c.links) + QuiescedIntervals - 1) / QuiescedIntervals {
		l := c.links[0]
		copy(c.links, c.links[1:])
		c.links[len(c.links)-1] = l
		l.slot.waited.CompareAndSwap(0, 1)
		l.triggerHeartbeat()
	}
	return nil
}

// setQuiesced adds the group's links to their rotations when the group quiesces. When it wakes,
// setQuiesced removes them and notifies the peers. The quiesce.Signal serializes the calls.
func (a *Agent) setQuiesced(on bool) {
	for _, l := range a.rotating {
		a.o.RoundRobin.leave(l)
	}
	a.rotating = nil
	if on {
		a.rotating = slices.Clone(*a.allLinks.Load())
	}
	for _, l := range a.rotating {
		a.o.RoundRobin.join(l)
	}
	if !on {
		a.SendNow()
	}
}

// LastAlive returns when a peer's process last responded to any group's heartbeat while this group
// was quiesced, or 0 if this group has never quiesced.
func (a *Agent) LastAlive(peer string) (at failover.Mono) {
	for _, l := range a.linksTo(peer) {
		at = max(at, l.slot.lastAlive())
	}
	return at
}
