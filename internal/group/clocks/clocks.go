package clocks

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"repld/failover"
	"repld/internal/group/alarms"
)

// Nodes compares the wall clocks of the nodes. No promise hangs on them (R19), but keys with a time to live, the delay of a lagged standby and every moment that a person names go by the active's, so a
// difference has to be told before the active is another node.
//
// What a peer's clock says is kept as its distance to this node's lease clock, which nobody sets: so this node's own clock may be set right at any time.
type Nodes struct {
	lease func() failover.Mono
	wall  func() time.Time
	skew  time.Duration // of wall
	nodes func() int    // this one among them

	correct atomic.Int64 // nanoseconds that make this node's clock agree with the majority's; 0 while it is not outvoted

	mu struct {
		sync.Mutex
		zero   map[string]int64 // peer → its clock, in Unix nanoseconds, when the lease clock was 0
		differ bool             // more than clockSlack
	}
}

const (
	// clockSlack is how far clocks may be apart before that is told.
	clockSlack = time.Second
	// clockExact is how inexact a comparison may be, by the time that the answer took.
	clockExact = 200 * time.Millisecond
)

// NewNodes compares the clocks of so many nodes. This node's is the host's, and skew.
func NewNodes(nodes func() int, lease func() failover.Mono, skew time.Duration) *Nodes {
	c := &Nodes{lease: lease, wall: func() time.Time { return time.Now().Add(skew) }, skew: skew, nodes: nodes}
	c.mu.zero = map[string]int64{}
	return c
}

// Heard takes what a peer's clock said in the answer to something that was sent at sent, 0 if it is of a version that does not say.
func (c *Nodes) Heard(peer string, wall int64, sent failover.Mono) {
	now := c.lease()
	if took := time.Duration(now - sent); wall == 0 || took > 2*clockExact {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.mu.zero[peer] = wall - int64(sent+now)/2
	c.correct.Store(int64(c.outvotedLocked()))
}

// Ahead is by how much each peer's clock is ahead of this node's, as far as it was heard.
func (c *Nodes) Ahead() map[string]time.Duration {
	c.mu.Lock()
	defer c.mu.Unlock()
	return maps.Collect(c.aheadLocked)
}

// aheadLocked is by how much each peer's clock is ahead of this node's.
func (c *Nodes) aheadLocked(yield func(string, time.Duration) bool) {
	own := c.wall().UnixNano() - int64(c.lease())
	for peer, zero := range c.mu.zero {
		if !yield(peer, time.Duration(zero-own)) {
			return
		}
	}
}

// outvotedLocked is by how much the clocks of a majority of all nodes are ahead of this node's, if they agree with each other and not with this one; else 0.
func (c *Nodes) outvotedLocked() time.Duration {
	var all []time.Duration
	for _, d := range c.aheadLocked {
		if d.Abs() > clockSlack {
			all = append(all, d)
		}
	}
	if all == nil {
		return 0
	}
	slices.Sort(all)
	for i, need := 0, c.nodes()/2+1; i+need <= len(all); i++ {
		if some := all[i : i+need]; some[need-1]-some[0] <= clockSlack {
			return some[need/2]
		}
	}
	return 0
}

// Correction makes the host's wall clock agree with the other nodes' while they outvote it; else it is 0.
func (c *Nodes) Correction() time.Duration { return c.skew + time.Duration(c.correct.Load()) }

// Now is the wall clock, corrected.
func (c *Nodes) Now() time.Time { return c.wall().Add(time.Duration(c.correct.Load())) }

// Own is the wall clock as it is, for others to compare.
func (c *Nodes) Own() time.Time { return c.wall() }

// Early is the wall clock, corrected only if it is ahead: for a delay, which must not be cut short by a wrong clock, nor by its correction.
func (c *Nodes) Early() time.Time { return c.wall().Add(min(time.Duration(c.correct.Load()), 0)) }

// Apart is the largest difference to a peer's clock, and a sentence that says which clocks differ, "" while all agree.
func (c *Nodes) Apart(self string) (most time.Duration, text string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	limit := clockSlack
	if c.mu.differ {
		limit /= 2 // so that a difference of about a second is not told again and again
	}
	var off []string
	for peer, d := range c.aheadLocked {
		if d.Abs() > most.Abs() {
			most = d
		}
		if d.Abs() > limit {
			off = append(off, peer)
		}
	}
	c.mu.differ = len(off) > 0
	if len(off) == 0 {
		return most, ""
	}
	slices.Sort(off)
	way := func(d time.Duration) string {
		if d > 0 {
			return fmt.Sprintf("%s ahead of", d.Round(time.Second))
		}
		return fmt.Sprintf("%s behind", -d.Round(time.Second))
	}
	which := ""
	if c.correct.Load() != 0 {
		which = fmt.Sprintf("the clock of %s is %s those of the other nodes", self, way(-time.Duration(c.correct.Load())))
	} else {
		ahead := maps.Collect(c.aheadLocked)
		for i, peer := range off {
			off[i] = fmt.Sprintf("the clock of %s is %s that of %s", peer, way(ahead[peer]), self)
		}
		which = strings.Join(off, ", ")
	}
	return most, which + ": synchronize the clocks, because key expiry and the delay of lagged standbys depend on them"
}

const alarmClocks = "clocks-differ"

// Tell raises the alarm, or clears it.
func (c *Nodes) Tell(to *alarms.Board, self string) {
	if _, text := c.Apart(self); text != "" {
		to.Raise(alarmClocks, text)
	} else {
		to.Clear(alarmClocks)
	}
}

// frameTime stamps frames. Their times never run back, so that a moment is one place in the log, and do not run away: behind a log whose last frames are ahead, because an earlier active's clock was, time
// passes half as fast until the clock has come up. One goroutine uses it.
type frameTime struct {
	clock func() time.Time
	last  time.Time // that was given
	asked time.Time // when
}

func NewFrameTime(last time.Time, clock func() time.Time) *frameTime {
	return &frameTime{clock: clock, last: last, asked: time.Now()}
}

func (f *frameTime) Now() time.Time {
	asked := time.Now()
	least := f.last.Add(asked.Sub(f.asked) / 2)
	if f.last, f.asked = f.clock(), asked; f.last.Before(least) {
		f.last = least
	}
	return f.last
}

// ResultTime is the clock by which results of writes by id are dropped: from the time of the last frame before this epoch it goes no faster than time passes. So a client that repeats a write soon after a
// failover finds its result, however far this node's clock is ahead of the former active's (R13, R19). After a while in which the cluster stood still results are kept for as much longer.
type ResultTime struct {
	From  time.Time // zero: not known
	Began time.Time // the epoch, with the monotonic clock
}

// At is its time when the wall clock says now.
func (r *ResultTime) At(now time.Time) time.Time {
	if r == nil || r.From.IsZero() {
		return now
	}
	if slow := r.From.Add(time.Since(r.Began)); slow.Before(now) {
		return slow
	}
	return now
}
