package compactions

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2"

	"repld/internal/base/procs"
)

// Scheduler permits Pebble's compactions: as many at once as Pebble thinks right at the time, and not before they are worth their cost.
//
// What is flushed becomes a sublevel of L0, and a compaction merges sublevels into the level below. Most of its work is to write that level anew, so one that merges 32 of them costs
// little more than one that merges 8. Until then each read looks into all of them. So a compaction begins when
//
//   - there are deepest sublevels,
//   - or reads have lost as much time to the sublevels as a compaction takes: then it costs at most twice of what it would if the future were known (the "ski rental" problem),
//   - or nothing was flushed for a while, and the machine has time for it.
//
// Pebble's own scheduler has a goroutine, which pebble.Open starts and which stays for ever when Open fails after that (v2.1.7), and with it all that the state had in memory: a node
// whose disk has trouble opens its state again and again. Nothing needs a look now and then, as that one takes: what Pebble allows changes with a new version, that is when a compaction
// or a flush has ended, and both are told.
//
// Once the state has failed none is permitted: Pebble repeats one that met a damaged block at once, for ever, and would take a processor until the node has left.
type Scheduler struct {
	db     compacted       // set by Register, before anything else is called
	failed <-chan struct{} // closed when the state has failed
	timer  *time.Timer     // runs since the last flush

	calm      atomic.Bool  // that was a while ago
	resting   atomic.Bool  // see Rest
	sublevels atomic.Int64 // of L0, when Pebble last wanted a compaction
	lost      atomic.Int64 // what reads have lost to them since the last compaction began, in sublevels looked into

	Mu struct {
		sync.Mutex            // taken inside Pebble's DB.mu, so never held while calling what takes that
		idle       *sync.Cond // neither granting nor asked
		Running    int
		busy       func() // ends the busy time that began with the first of them
		granting   bool
		asked      bool // a goroutine is about to grant
		over       bool
	}
}

// compacted is what compactions need of a *pebble.DB.
type compacted interface {
	pebble.DBForCompaction
	Metrics() *pebble.Metrics
}

var _ pebble.CompactionScheduler = (*Scheduler)(nil)

const (
	// Shallow is the number of sublevels at which Pebble first wants a compaction.
	Shallow = 8
	// Deepest is the number at which it begins, whatever reads do. They hold as many memtables on the disk.
	Deepest = 64
	// CompactionPrice is what reads lose before a compaction begins, in sublevels looked into, each of which takes a point read some 0.4 µs.
	CompactionPrice = 500_000
	// RangeReadPrice is what a range read loses to each sublevel, as a multiple of what a point read does: no filter tells it that a file has nothing for it.
	RangeReadPrice = 25
	// CalmAfter is the time without a flush after which compactions are not put off.
	CalmAfter = 2 * time.Second
)

func New(failed <-chan struct{}) *Scheduler {
	c := &Scheduler{failed: failed}
	c.Mu.idle = sync.NewCond(&c.Mu.Mutex)
	return c
}

// Register implements pebble.CompactionScheduler.
func (c *Scheduler) Register(_ int, db pebble.DBForCompaction) {
	c.db = db.(compacted)
	c.timer = time.AfterFunc(CalmAfter, func() {
		c.calm.Store(true)
		c.resting.Store(false)
		c.Ask()
	})
}

// Unregister implements pebble.CompactionScheduler: once it has returned, Pebble is not called any more. It may be called again.
func (c *Scheduler) Unregister() {
	c.timer.Stop()
	c.Mu.Lock()
	defer c.Mu.Unlock()
	c.Mu.over = true
	for c.Mu.granting || c.Mu.asked {
		c.Mu.idle.Wait()
	}
}

// freeLocked is how many more compactions may run.
func (c *Scheduler) freeLocked() int {
	select {
	case <-c.failed:
		return 0
	default:
	}
	if c.Mu.over || c.resting.Load() {
		return 0
	}
	return c.db.GetAllowedWithoutPermission() - c.Mu.Running // one atomic load
}

// TrySchedule implements pebble.CompactionScheduler. Permission is given a moment later, as it takes a look at what Pebble wants, which holds DB.mu now.
func (c *Scheduler) TrySchedule() (bool, pebble.CompactionGrantHandle) {
	c.Ask()
	return false, nil
}

// UpdateGetAllowedWithoutPermission implements pebble.CompactionScheduler. Pebble calls it after each flush, with DB.mu held.
func (c *Scheduler) UpdateGetAllowedWithoutPermission() { c.Ask() }

// Flushed notes that something was. A flush that failed does not count: Pebble repeats it at once, and when the disk is full a compaction is what makes room.
func (c *Scheduler) Flushed() {
	c.calm.Store(false)
	c.resting.Store(false)
	c.timer.Reset(CalmAfter)
}

// Rest permits none until the next flush, or for CalmAfter: one has found no room, and would fill the disk again at once.
func (c *Scheduler) Rest() {
	c.resting.Store(true)
	c.timer.Reset(CalmAfter)
}

// Read counts a read of the files that loses price to each sublevel.
func (c *Scheduler) Read(price int64) {
	n := c.sublevels.Load()
	if n < Shallow {
		return
	}
	price *= n
	if lost := c.lost.Add(price); lost >= CompactionPrice && lost-price < CompactionPrice {
		c.Ask()
	}
}

// Ask has a goroutine grant what is due.
func (c *Scheduler) Ask() {
	c.Mu.Lock()
	defer c.Mu.Unlock()
	if !c.Mu.asked && c.freeLocked() > 0 {
		c.Mu.asked = true
		go c.grant()
	}
}

// runLocked counts one compaction more, or less.
func (c *Scheduler) runLocked(change int) {
	before := c.Mu.Running
	c.Mu.Running += change
	switch {
	case before <= 0 && c.Mu.Running > 0:
		c.Mu.busy = procs.Busy()
	case before > 0 && c.Mu.Running <= 0:
		c.Mu.busy()
	}
}

// Done implements pebble.CompactionGrantHandle. What reads lost meanwhile is paid for.
func (c *Scheduler) Done() {
	c.lost.Store(0)
	c.Mu.Lock()
	c.runLocked(-1)
	c.Mu.Unlock()
	c.grant()
}

// grant has Pebble start what is due, as far as there is room.
func (c *Scheduler) grant() {
	c.Mu.Lock()
	defer c.Mu.Unlock()
	for c.Mu.granting {
		c.Mu.idle.Wait()
	}
	c.Mu.granting, c.Mu.asked = true, false
	for c.freeLocked() > 0 {
		c.Mu.Unlock()
		started := c.due() && c.db.Schedule(c)
		c.Mu.Lock()
		if !started {
			break
		}
		c.runLocked(1) // late: it may be done already
	}
	c.Mu.granting = false
	c.Mu.idle.Broadcast()
}

// due tells whether Pebble wants a compaction that is not to be put off.
func (c *Scheduler) due() bool {
	waiting, _ := c.db.GetWaitingCompaction()
	if !waiting {
		c.sublevels.Store(0)
		return false
	}
	n := int64(c.db.Metrics().Levels[0].Sublevels)
	c.sublevels.Store(n)
	if !c.calm.Load() && Shallow <= n && n < Deepest && c.lost.Load() < CompactionPrice {
		return false
	}
	c.lost.Store(0)
	return true
}

// Started implements pebble.CompactionGrantHandle.
func (c *Scheduler) Started() {}

// MeasureCPU implements pebble.CompactionGrantHandle.
func (c *Scheduler) MeasureCPU(pebble.CompactionGoroutineKind) {}

// CumulativeStats implements pebble.CompactionGrantHandle.
func (c *Scheduler) CumulativeStats(pebble.CompactionGrantHandleStats) {}
