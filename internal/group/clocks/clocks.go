package clocks

import (
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"repld/failover"
)

// SkewMonitor compares the wall clocks of the nodes and keeps the agreed time, which decides key
// expiry, stream IDs and frame times (R19). That time advances by the monotonic clock, and follows
// a step of the local clock only when a majority confirms it; see [agreedOffset].
//
// Each peer's time is stored relative to this node's lease clock, which cannot be set, so a step is
// judged at the first reading after it.
type SkewMonitor struct {
	lease  func() failover.Mono
	peers  func() []string           // returns the other nodes
	began  time.Time                 // origin of monotonic readings
	skew   atomic.Int64              // see SetSkew
	agreed atomic.Pointer[agreement] // replaced while holding mu

	steppedFrom atomic.Int64     // the latest agreed time before a step back, in Unix nanoseconds
	floor       func() time.Time // see HoldClientsAt; may be nil

	mu struct {
		sync.Mutex
		zero    map[string]int64 // peer → its clock, in Unix nanoseconds, at lease time 0
		ownZero int64            // the same for the local clock, as of readLocked
		differ  bool             // the skew has exceeded skewThreshold
	}
}

// localTime holds simultaneous readings of the local clocks.
type localTime struct {
	wall time.Time // without a monotonic reading
	mono time.Duration
}

// stepSince returns how far the wall clock has been set forward since an earlier reading.
func (t localTime) stepSince(earlier localTime) time.Duration {
	return time.Duration(t.wall.UnixNano()-earlier.wall.UnixNano()) - (t.mono - earlier.mono)
}

// agreement is the offset of the agreed time from the local wall clock, and when it was decided.
type agreement struct {
	offset time.Duration
	at     localTime
}

const (
	// readSlack is how far apart readings of two clocks may be and still count as simultaneous.
	readSlack = 10 * time.Millisecond
	// offsetLifetime limits the use of a nonzero offset without heartbeats, because the last peer
	// may have been removed.
	offsetLifetime = time.Second
)

func (a *agreement) holdsAt(t localTime) bool {
	return t.stepSince(a.at).Abs() <= readSlack && (a.offset == 0 || t.mono-a.at.mono < offsetLifetime)
}

// NewSkewMonitor returns a monitor whose agreed time starts at the local clock, which is the host's
// clock plus skew.
func NewSkewMonitor(peers func() []string, lease func() failover.Mono, skew time.Duration) *SkewMonitor {
	c := &SkewMonitor{lease: lease, peers: peers, began: time.Now()}
	c.mu.zero = map[string]int64{}
	c.SetSkew(skew)
	c.agreed.Store(&agreement{at: c.local(c.began)})
	return c
}

// SetSkew steps the local clock to the host's clock plus skew. It is for tests and simulations.
func (c *SkewMonitor) SetSkew(skew time.Duration) { c.skew.Store(int64(skew)) }

func (c *SkewMonitor) local(host time.Time) localTime {
	return localTime{wall: time.Unix(0, host.UnixNano()+c.skew.Load()), mono: host.Sub(c.began)}
}

// readLocked reads the local clocks and updates ownZero. It repeats a reading that a process pause
// has interrupted, because the pause would look like skew.
func (c *SkewMonitor) readLocked() (localTime, failover.Mono) {
	for {
		before := c.lease()
		now := c.local(time.Now())
		if time.Duration(c.lease()-before) <= readSlack {
			c.mu.ownZero = now.wall.UnixNano() - int64(before)
			return now, before
		}
	}
}

// Observe records the wall time in a peer's response to a request sent at sent. wall is 0 if the
// peer's version does not report it.
func (c *SkewMonitor) Observe(peer string, wall int64, sent failover.Mono) {
	if wall == 0 {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	now, received := c.readLocked()
	var previous time.Duration
	if zero, known := c.mu.zero[peer]; known {
		previous = time.Duration(zero - c.mu.ownZero)
	}
	least := time.Duration(wall - now.wall.UnixNano())
	c.mu.zero[peer] = c.mu.ownZero + int64(estimateOffset(previous, least, least+time.Duration(received-sent)))
	c.agreeLocked(now)
}

// agreeLocked decides and returns the agreed time at now, the result of readLocked.
func (c *SkewMonitor) agreeLocked(now localTime) time.Time {
	members := c.peers()
	maps.DeleteFunc(c.mu.zero, func(peer string, _ int64) bool { return !slices.Contains(members, peer) })
	var offsets []time.Duration
	for _, d := range c.offsetsLocked {
		offsets = append(offsets, d)
	}
	last := c.agreed.Load()
	steady := last.offset - now.stepSince(last.at)
	offset := agreedOffset(steady, offsets, len(members)+1)
	if steady > offset+readSlack {
		c.steppedFrom.Store(max(c.steppedFrom.Load(), now.wall.Add(steady).UnixNano()))
	}
	c.agreed.Store(&agreement{offset: offset, at: now})
	return now.wall.Add(offset)
}

// Offsets returns how far each peer's clock is ahead of this node's, for the peers that have been
// sampled.
func (c *SkewMonitor) Offsets() map[string]time.Duration {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.readLocked()
	return maps.Collect(c.offsetsLocked)
}

// offsetsLocked yields how far each peer's clock is ahead of this node's, as of readLocked.
func (c *SkewMonitor) offsetsLocked(yield func(string, time.Duration) bool) {
	for peer, zero := range c.mu.zero {
		if !yield(peer, time.Duration(zero-c.mu.ownZero)) {
			return
		}
	}
}

// HoldClientsAt sets the earliest result of [SkewMonitor.At] after a step back, so that clients
// get the time by which their keys expire. Call it before the first use of At.
func (c *SkewMonitor) HoldClientsAt(floor func() time.Time) { c.floor = floor }

// At returns the agreed time for a client, given a value that [time.Now] has just returned. It
// normally reads no clock and takes no lock. The result has no monotonic reading.
func (c *SkewMonitor) At(host time.Time) time.Time { return c.held(c.agreedAt(host)) }

func (c *SkewMonitor) held(now time.Time) time.Time {
	if c.floor != nil && now.UnixNano() < c.steppedFrom.Load() {
		if floor := c.floor(); floor.After(now) {
			return floor
		}
	}
	return now
}

// HeldAhead returns by how much [SkewMonitor.At] is ahead of the agreed time.
func (c *SkewMonitor) HeldAhead() time.Duration {
	now := c.Now()
	return c.held(now).Sub(now)
}

func (c *SkewMonitor) agreedAt(host time.Time) time.Time {
	now := c.local(host)
	if a := c.agreed.Load(); a.holdsAt(now) {
		return now.wall.Add(a.offset)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	now, _ = c.readLocked()
	return c.agreeLocked(now)
}

// Now returns the agreed time.
func (c *SkewMonitor) Now() time.Time { return c.agreedAt(time.Now()) }

// UncorrectedNow returns the local wall time, which peers compare with their own.
func (c *SkewMonitor) UncorrectedNow() time.Time { return c.local(time.Now()).wall }

// EarliestNow returns the earlier of the agreed and the local wall time. It is used for delays,
// which neither a wrong clock nor its correction may shorten.
func (c *SkewMonitor) EarliestNow() time.Time {
	agreed := c.Now()
	if local := c.UncorrectedNow(); local.Before(agreed) {
		return local
	}
	return agreed
}
