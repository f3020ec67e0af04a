package compactions

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2"

	"repld/internal/base/maxprocs"
)

// Scheduler grants Pebble's compactions, up to Pebble's current concurrency limit and only once
// they are worth their cost.
//
// Each flush adds a sublevel to L0, and a compaction merges sublevels into the level below. Most of
// that work is rewriting the lower level, so merging 32 sublevels costs little more than merging 8.
// Until then, however, every read searches all sublevels. A compaction therefore starts when one of
// these holds:
//
//   - L0 has MaxSublevels sublevels.
//   - The sublevels have cost reads as much time as a compaction takes. The total cost is then at
//     most twice the optimum (the ski rental problem).
//   - Little has been written for IdleAfter, so the machine has spare capacity.
//
// Pebble's default scheduler (v2.1.7) leaks its goroutine, and with it the state's memory, if
// pebble.Open fails. That matters because a node with a failing disk reopens its state repeatedly.
// Scheduler needs no polling goroutine: Pebble's limit changes only when a flush or compaction
// ends, and Scheduler is notified of both.
//
// Nothing is granted after the state has failed. Pebble would retry a compaction that hit a corrupt
// block in a tight loop, occupying a CPU until the node exits.
type Scheduler struct {
	db     compactableDB   // set by Register, before anything else is called
	failed <-chan struct{} // closed when the state has failed
	timer  *time.Timer     // reset by each flush, and after each BusyBytes

	writesIdle atomic.Bool  // the timer has fired
	paused     atomic.Bool  // see Pause
	sublevels  atomic.Int64 // L0 sublevels when Pebble last requested a compaction
	readCost   atomic.Int64 // sublevels searched by reads since the last compaction began
	threshold  atomic.Int64 // the readCost that pays for compacting L0
	written    atomic.Int64 // bytes since RecordWrite last reset the timer
	target     int64        // compact L0 down to this many sublevels; 0 if none; used by due

	Mu struct {
		// Taken under Pebble's DB.mu; never hold it across a call that takes DB.mu.
		sync.Mutex
		idle     *sync.Cond // signaled when grant finishes
		Running  int
		busy     func() // ends the busy period that the first running compaction began
		granting bool
		asked    bool // a goroutine is about to grant
		over     bool
	}
}

// compactableDB is the subset of *pebble.DB that Scheduler uses.
type compactableDB interface {
	pebble.DBForCompaction
	Metrics() *pebble.Metrics
}

var _ pebble.CompactionScheduler = (*Scheduler)(nil)

const (
	// MinSublevels is the number of sublevels at which Pebble first requests a compaction.
	MinSublevels = 8
	// MaxSublevels is the number of sublevels at which a compaction starts regardless of reads.
	// Each sublevel holds one flushed memtable.
	MaxSublevels = 64
	// CompactionCost is the least read cost that triggers a compaction, counted in sublevels
	// searched.
	CompactionCost = 500_000
	// BytesPerSearch is how much a compaction rewrites in the time that a read spends on one
	// sublevel.
	BytesPerSearch = 128
	// BusyBytes is how much must be written within IdleAfter to keep deferring compactions.
	BusyBytes = 1 << 20
	// RangeReadCost is the cost of a range read per sublevel, relative to a point read. It is
	// higher because a range read cannot use Bloom filters to skip files.
	RangeReadCost = 25
	// IdleAfter is the time with few writes after which compactions are no longer deferred.
	IdleAfter = 2 * time.Second
)

func New(failed <-chan struct{}) *Scheduler {
	c := &Scheduler{failed: failed}
	c.threshold.Store(CompactionCost)
	c.Mu.idle = sync.NewCond(&c.Mu.Mutex)
	return c
}

// Register implements pebble.CompactionScheduler.
func (c *Scheduler) Register(_ int, db pebble.DBForCompaction) {
	c.db = db.(compactableDB)
	c.timer = time.AfterFunc(IdleAfter, func() {
		c.writesIdle.Store(true)
		c.paused.Store(false)
		c.GrantAsync()
	})
}

// Unregister implements pebble.CompactionScheduler: once it has returned, Pebble is not called any
// more. It may be called again.
func (c *Scheduler) Unregister() {
	c.timer.Stop()
	c.Mu.Lock()
	defer c.Mu.Unlock()
	c.Mu.over = true
	for c.Mu.granting || c.Mu.asked {
		c.Mu.idle.Wait()
	}
}

// freeSlotsLocked returns how many more compactions may run.
func (c *Scheduler) freeSlotsLocked() int {
	select {
	case <-c.failed:
		return 0
	default:
	}
	if c.Mu.over || c.paused.Load() {
		return 0
	}
	return c.db.GetAllowedWithoutPermission() - c.Mu.Running // one atomic load
}

// TrySchedule implements pebble.CompactionScheduler. It always grants asynchronously, because the
// decision queries Pebble, which holds DB.mu during this call.
func (c *Scheduler) TrySchedule() (bool, pebble.CompactionGrantHandle) {
	c.GrantAsync()
	return false, nil
}

// UpdateGetAllowedWithoutPermission implements pebble.CompactionScheduler. Pebble calls it after
// each flush, with DB.mu held.
func (c *Scheduler) UpdateGetAllowedWithoutPermission() { c.GrantAsync() }

// RecordFlush records a successful flush. Failed flushes must not defer compactions: Pebble retries
// them immediately, and on a full disk only a compaction frees space.
func (c *Scheduler) RecordFlush() {
	c.writesIdle.Store(false)
	c.paused.Store(false)
	c.timer.Reset(IdleAfter)
}

// RecordWrite records a commit of the given size. Steady writes defer compactions even if they take
// longer than IdleAfter to fill a memtable.
func (c *Scheduler) RecordWrite(bytes int) {
	if c.written.Add(int64(bytes)) >= BusyBytes && !c.paused.Load() {
		c.written.Store(0)
		c.writesIdle.Store(false)
		c.timer.Reset(IdleAfter)
	}
}

// Pause stops granting until the next flush, or for IdleAfter. It is called when a compaction runs
// out of disk space, because an immediate retry would fill the disk again.
func (c *Scheduler) Pause() {
	c.paused.Store(true)
	c.timer.Reset(IdleAfter)
}

// RecordRead records a read with the given cost per sublevel.
func (c *Scheduler) RecordRead(price int64) {
	n := c.sublevels.Load()
	if n < MinSublevels {
		return
	}
	price *= n
	if lost, limit := c.readCost.Add(price), c.threshold.Load(); lost >= limit && lost-price < limit {
		c.GrantAsync()
	}
}

// GrantAsync starts a goroutine that grants any compactions that are due.
func (c *Scheduler) GrantAsync() {
	c.Mu.Lock()
	defer c.Mu.Unlock()
	if !c.Mu.asked && c.freeSlotsLocked() > 0 {
		c.Mu.asked = true
		go c.grant()
	}
}

// addRunningLocked adjusts the number of running compactions.
func (c *Scheduler) addRunningLocked(change int) {
	before := c.Mu.Running
	c.Mu.Running += change
	switch {
	case before <= 0 && c.Mu.Running > 0:
		c.Mu.busy = maxprocs.BeginBusy()
	case before > 0 && c.Mu.Running <= 0:
		c.Mu.busy()
	}
}

// Done implements pebble.CompactionGrantHandle. It resets the read cost that accrued during the
// compaction.
func (c *Scheduler) Done() {
	c.readCost.Store(0)
	c.Mu.Lock()
	c.addRunningLocked(-1)
	c.Mu.Unlock()
	c.grant()
}

// grant starts the compactions that are due, up to the concurrency limit.
func (c *Scheduler) grant() {
	c.Mu.Lock()
	defer c.Mu.Unlock()
	for c.Mu.granting {
		c.Mu.idle.Wait()
	}
	c.Mu.granting, c.Mu.asked = true, false
	for c.freeSlotsLocked() > 0 {
		c.Mu.Unlock()
		started := c.due() && c.db.Schedule(c)
		c.Mu.Lock()
		if !started {
			break
		}
		c.addRunningLocked(1) // the compaction may have finished already
	}
	c.Mu.granting = false
	c.Mu.idle.Broadcast()
}

// due reports whether Pebble has a waiting compaction that should not be deferred.
func (c *Scheduler) due() bool {
	waiting, _ := c.db.GetWaitingCompaction()
	if !waiting {
		c.sublevels.Store(0)
		c.target = 0
		return false
	}
	m := c.db.Metrics()
	n := int64(m.Levels[0].Sublevels)
	c.sublevels.Store(n)
	c.threshold.Store(max(CompactionCost, rewrittenBytes(m)/BytesPerSearch))
	if n <= c.target {
		c.target = 0
	}
	if c.readCost.Load() >= c.threshold.Load() {
		c.target = max(n/2, MinSublevels) // a large L0 takes several compactions
	} else if c.target == 0 && !c.writesIdle.Load() && MinSublevels <= n && n < MaxSublevels {
		return false
	}
	c.readCost.Store(0)
	return true
}

// rewrittenBytes returns the size of L0 and of the level that it is merged into.
func rewrittenBytes(m *pebble.Metrics) int64 {
	for i := 1; i < len(m.Levels); i++ {
		if m.Levels[i].TablesSize > 0 {
			return m.Levels[0].TablesSize + m.Levels[i].TablesSize
		}
	}
	return m.Levels[0].TablesSize
}

// Started implements pebble.CompactionGrantHandle.
func (c *Scheduler) Started() {}

// MeasureCPU implements pebble.CompactionGrantHandle.
func (c *Scheduler) MeasureCPU(pebble.CompactionGoroutineKind) {}

// CumulativeStats implements pebble.CompactionGrantHandle.
func (c *Scheduler) CumulativeStats(pebble.CompactionGrantHandleStats) {}
