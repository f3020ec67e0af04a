package compactions

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2"

	"repld/internal/base/maxprocs"
)

// Scheduler grants Pebble's compactions, up to Pebble's current concurrency limit.
//
// Pebble's default scheduler (v2.1.7) leaks its goroutine, and with it the state's memory, if
// pebble.Open fails. That matters because a node with a failing disk reopens its state repeatedly.
// Scheduler needs no polling goroutine: Pebble's limit changes only when a flush or compaction
// ends, and Scheduler is notified of both.
//
// Nothing is granted after the state has failed. Pebble would retry a compaction that hit a corrupt
// block in a tight loop, occupying a CPU until the node exits.
type Scheduler struct {
	db     pebble.DBForCompaction // set by Register, before anything else is called
	failed <-chan struct{}        // closed when the state has failed
	paused atomic.Bool            // see Pause
	timer  *time.Timer            // ends a pause, and the start delay
	begun  atomic.Bool            // see Begin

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

var _ pebble.CompactionScheduler = (*Scheduler)(nil)

const (
	// Sublevels is the number of sublevels in L0 at which Pebble compacts them. Each holds one
	// flushed memtable, and each read searches all of them. Most of the work of a compaction is
	// rewriting the level below, so merging fewer costs almost as much.
	Sublevels = 8
	// pauseTime is how long nothing is granted after a compaction has run out of disk space.
	pauseTime = 2 * time.Second
	// startDelay is how long nothing is granted after a state has been opened. A node recovers its
	// log meanwhile, which takes several times as long beside a compaction.
	startDelay = 5 * time.Second
)

// New returns a Scheduler that grants nothing once failed is closed.
func New(failed <-chan struct{}) *Scheduler {
	c := &Scheduler{failed: failed}
	c.Mu.idle = sync.NewCond(&c.Mu.Mutex)
	return c
}

// Register implements pebble.CompactionScheduler.
func (c *Scheduler) Register(_ int, db pebble.DBForCompaction) {
	c.db = db
	c.timer = time.AfterFunc(startDelay, func() {
		c.Resume()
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
	if c.Mu.over || c.paused.Load() || !c.begun.Load() {
		return 0
	}
	return c.db.GetAllowedWithoutPermission() - c.Mu.Running // one atomic load
}

// TrySchedule implements pebble.CompactionScheduler. It always grants asynchronously, because
// Pebble holds DB.mu during this call.
func (c *Scheduler) TrySchedule() (bool, pebble.CompactionGrantHandle) {
	c.GrantAsync()
	return false, nil
}

// UpdateGetAllowedWithoutPermission implements pebble.CompactionScheduler. Pebble calls it after
// each flush, with DB.mu held.
func (c *Scheduler) UpdateGetAllowedWithoutPermission() { c.GrantAsync() }

// Pause stops granting until Resume, or for pauseTime. It is called when a compaction runs out of
// disk space, because an immediate retry would fill the disk again.
func (c *Scheduler) Pause() {
	c.paused.Store(true)
	c.timer.Reset(pauseTime)
}

// Resume ends a pause, and the start delay. It is called after a flush has found space.
func (c *Scheduler) Resume() {
	c.paused.Store(false)
	c.Begin()
}

// Begin ends the start delay. It is called when a request or a write waits for a compaction.
func (c *Scheduler) Begin() {
	if !c.begun.Swap(true) {
		c.GrantAsync() // Pebble does not ask again while a compaction waits
	}
}

// GrantAsync starts a goroutine that grants any compactions that wait.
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

// Done implements pebble.CompactionGrantHandle.
func (c *Scheduler) Done() {
	c.Mu.Lock()
	c.addRunningLocked(-1)
	c.Mu.Unlock()
	c.grant()
}

// grant starts the compactions that wait, up to the concurrency limit.
func (c *Scheduler) grant() {
	c.Mu.Lock()
	defer c.Mu.Unlock()
	for c.Mu.granting {
		c.Mu.idle.Wait()
	}
	c.Mu.granting, c.Mu.asked = true, false
	for c.freeSlotsLocked() > 0 {
		c.Mu.Unlock()
		started := c.db.Schedule(c)
		c.Mu.Lock()
		if !started {
			break
		}
		c.addRunningLocked(1) // the compaction may have finished already
	}
	c.Mu.granting = false
	c.Mu.idle.Broadcast()
}

// Started implements pebble.CompactionGrantHandle.
func (c *Scheduler) Started() {}

// MeasureCPU implements pebble.CompactionGrantHandle.
func (c *Scheduler) MeasureCPU(pebble.CompactionGoroutineKind) {}

// CumulativeStats implements pebble.CompactionGrantHandle.
func (c *Scheduler) CumulativeStats(pebble.CompactionGrantHandleStats) {}
