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

// SkewMonitor compares the wall clocks of the nodes. No guarantee depends on them (R19), but TTLs,
// the delay of a lagged standby and all times given by operators use the active's clock. Skew must
// therefore be reported before another node becomes active.
//
// Each peer's time is stored as an offset from this node's lease clock, which cannot be set, so the
// local wall clock can be corrected at any time.
type SkewMonitor struct {
	lease func() failover.Mono
	wall  func() time.Time
	skew  time.Duration // offset included in wall
	nodes func() int    // returns the number of nodes, including this one

	// correction is the offset, in nanoseconds, from this node's clock to the majority's. It is 0
	// unless a majority disagrees with this node.
	correction atomic.Int64

	mu struct {
		sync.Mutex
		zero   map[string]int64 // peer → its clock, in Unix nanoseconds, when the lease clock was 0
		differ bool             // the skew has exceeded skewThreshold
	}
}

const (
	// skewThreshold is the clock skew above which an alarm is raised.
	skewThreshold = time.Second
	// maxSampleError is the largest error that the round-trip time may add to a sample.
	maxSampleError = 200 * time.Millisecond
)

// NewSkewMonitor returns a monitor for a cluster whose size is given by nodes. The local clock is
// the host's clock plus skew.
func NewSkewMonitor(nodes func() int, lease func() failover.Mono, skew time.Duration) *SkewMonitor {
	c := &SkewMonitor{lease: lease, wall: func() time.Time { return time.Now().Add(skew) }, skew: skew, nodes: nodes}
	c.mu.zero = map[string]int64{}
	return c
}

// Observe records the wall time in a peer's response to a request sent at sent. wall is 0 if the
// peer's version does not report it.
func (c *SkewMonitor) Observe(peer string, wall int64, sent failover.Mono) {
	now := c.lease()
	if took := time.Duration(now - sent); wall == 0 || took > 2*maxSampleError {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.mu.zero[peer] = wall - int64(sent+now)/2
	c.correction.Store(int64(c.majorityOffsetLocked()))
}

// Offsets returns how far each peer's clock is ahead of this node's, for the peers that have been
// sampled.
func (c *SkewMonitor) Offsets() map[string]time.Duration {
	c.mu.Lock()
	defer c.mu.Unlock()
	return maps.Collect(c.offsetsLocked)
}

// offsetsLocked yields how far each peer's clock is ahead of this node's.
func (c *SkewMonitor) offsetsLocked(yield func(string, time.Duration) bool) {
	own := c.wall().UnixNano() - int64(c.lease())
	for peer, zero := range c.mu.zero {
		if !yield(peer, time.Duration(zero-own)) {
			return
		}
	}
}

// majorityOffsetLocked returns how far the clocks of a majority of all nodes are ahead of this
// node's, if they agree with each other but not with this node. Otherwise it returns 0.
func (c *SkewMonitor) majorityOffsetLocked() time.Duration {
	var all []time.Duration
	for _, d := range c.offsetsLocked {
		if d.Abs() > skewThreshold {
			all = append(all, d)
		}
	}
	if all == nil {
		return 0
	}
	slices.Sort(all)
	for i, need := 0, c.nodes()/2+1; i+need <= len(all); i++ {
		if some := all[i : i+need]; some[need-1]-some[0] <= skewThreshold {
			return some[need/2]
		}
	}
	return 0
}

// Correction returns the offset that aligns the host's wall clock with a majority that disagrees
// with it. Without such a majority it is 0.
func (c *SkewMonitor) Correction() time.Duration { return c.skew + time.Duration(c.correction.Load()) }

// Now returns the corrected wall time.
func (c *SkewMonitor) Now() time.Time { return c.wall().Add(time.Duration(c.correction.Load())) }

// UncorrectedNow returns the local wall time, which peers compare with their own.
func (c *SkewMonitor) UncorrectedNow() time.Time { return c.wall() }

// EarliestNow returns the earlier of the corrected and uncorrected wall time. It is used for
// delays, which neither a wrong clock nor its correction may shorten.
func (c *SkewMonitor) EarliestNow() time.Time {
	return c.wall().Add(min(time.Duration(c.correction.Load()), 0))
}

// MaxSkew returns the largest offset of a peer's clock and a message that names the clocks that
// differ. The message is empty if all agree.
func (c *SkewMonitor) MaxSkew(self string) (largest time.Duration, text string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	limit := skewThreshold
	if c.mu.differ {
		limit /= 2 // hysteresis, so that a skew near the threshold does not flap
	}
	var off []string
	for peer, d := range c.offsetsLocked {
		if d.Abs() > largest.Abs() {
			largest = d
		}
		if d.Abs() > limit {
			off = append(off, peer)
		}
	}
	c.mu.differ = len(off) > 0
	if len(off) == 0 {
		return largest, ""
	}
	slices.Sort(off)
	describe := func(d time.Duration) string {
		if d > 0 {
			return fmt.Sprintf("%s ahead of", d.Round(time.Second))
		}
		return fmt.Sprintf("%s behind", -d.Round(time.Second))
	}
	which := ""
	if c.correction.Load() != 0 {
		which = fmt.Sprintf("the clock of %s is %s those of the other nodes", self, describe(-time.Duration(c.correction.Load())))
	} else {
		ahead := maps.Collect(c.offsetsLocked)
		for i, peer := range off {
			off[i] = fmt.Sprintf("the clock of %s is %s that of %s", peer, describe(ahead[peer]), self)
		}
		which = strings.Join(off, ", ")
	}
	return largest, which + ": synchronize the clocks, because key expiry and the delay of lagged standbys depend on them"
}

const alarmClocks = "clocks-differ"

// UpdateAlarm raises or clears the clock skew alarm.
func (c *SkewMonitor) UpdateAlarm(to *alarms.Registry, self string) {
	if _, text := c.MaxSkew(self); text != "" {
		to.Raise(alarmClocks, text)
	} else {
		to.Clear(alarmClocks)
	}
}

// frameClock produces frame timestamps. They never decrease, so that a time identifies one position
// in the log. If the last frames are in the future because an earlier active's clock was ahead, the
// timestamps advance at half speed until the wall clock catches up. It is not safe for concurrent
// use.
type frameClock struct {
	clock    func() time.Time
	last     time.Time // last timestamp returned
	lastCall time.Time // when it was returned
}

func NewFrameClock(last time.Time, clock func() time.Time) *frameClock {
	return &frameClock{clock: clock, last: last, lastCall: time.Now()}
}

func (f *frameClock) Now() time.Time {
	asked := time.Now()
	least := f.last.Add(asked.Sub(f.lastCall) / 2)
	if f.last, f.lastCall = f.clock(), asked; f.last.Before(least) {
		f.last = least
	}
	return f.last
}

// ResultExpiryClock is the clock that expires the results of idempotent writes. It starts at the
// time of the last frame before this epoch and advances no faster than real time. A client that
// retries soon after a failover therefore finds its result, however far this node's clock is ahead
// of the previous active's (R13, R19). After a period without writes, results are kept that much
// longer.
type ResultExpiryClock struct {
	From  time.Time // time of that frame; zero if unknown
	Began time.Time // start of the epoch, with a monotonic reading
}

// At returns the clock's time when the wall time is now.
func (r *ResultExpiryClock) At(now time.Time) time.Time {
	if r == nil || r.From.IsZero() {
		return now
	}
	if slow := r.From.Add(time.Since(r.Began)); slow.Before(now) {
		return slow
	}
	return now
}
