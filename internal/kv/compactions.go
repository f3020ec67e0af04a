package kv

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2"

	"repld/internal/base/procs"
)

// compactions permits Pebble's compactions: as many at once as Pebble thinks right at the time, and not before they are worth their cost.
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
type compactions struct {
	db     compacted       // set by Register, before anything else is called
	failed <-chan struct{} // closed when the state has failed
	timer  *time.Timer     // runs since the last flush

	calm      atomic.Bool  // that was a while ago
	sublevels atomic.Int64 // of L0, when Pebble last wanted a compaction
	lost      atomic.Int64 // what reads have lost to them since the last compaction began, in sublevels looked into

	mu struct {
		sync.Mutex            // taken inside Pebble's DB.mu, so never held while calling what takes that
		idle       *sync.Cond // neither granting nor asked
		running    int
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

var _ pebble.CompactionScheduler = (*compactions)(nil)

const (
	// shallow is the number of sublevels at which Pebble first wants a compaction.
	shallow = 8
	// deepest is the number at which it begins, whatever reads do. They hold as many memtables on the disk.
	deepest = 64
	// compactionPrice is what reads lose before a compaction begins, in sublevels looked into, each of which takes a point read some 0.4 µs.
	compactionPrice = 500_000
	// rangeReadPrice is what a range read loses to each sublevel, as a multiple of what a point read does: no filter tells it that a file has nothing for it.
	rangeReadPrice = 25
	// calmAfter is the time without a flush after which compactions are not put off.
	calmAfter = 2 * time.Second
)

func newCompactions(failed <-chan struct{}) *compactions {
	c := &compactions{failed: failed}
	c.mu.idle = sync.NewCond(&c.mu.Mutex)
	return c
}

// Register implements pebble.CompactionScheduler.
func (c *compactions) Register(_ int, db pebble.DBForCompaction) {
	c.db = db.(compacted)
	c.timer = time.AfterFunc(calmAfter, func() {
		c.calm.Store(true)
		c.ask()
	})
}

// Unregister implements pebble.CompactionScheduler: once it has returned, Pebble is not called any more. It may be called again.
func (c *compactions) Unregister() {
	c.timer.Stop()
	c.mu.Lock()
	defer c.mu.Unlock()
	c.mu.over = true
	for c.mu.granting || c.mu.asked {
		c.mu.idle.Wait()
	}
}

// freeLocked is how many more compactions may run.
func (c *compactions) freeLocked() int {
	select {
	case <-c.failed:
		return 0
	default:
	}
	if c.mu.over {
		return 0
	}
	return c.db.GetAllowedWithoutPermission() - c.mu.running // one atomic load
}

// TrySchedule implements pebble.CompactionScheduler. Permission is given a moment later, as it takes a look at what Pebble wants, which holds DB.mu now.
func (c *compactions) TrySchedule() (bool, pebble.CompactionGrantHandle) {
	c.ask()
	return false, nil
}

// UpdateGetAllowedWithoutPermission implements pebble.CompactionScheduler. Pebble calls it after each flush, with DB.mu held.
func (c *compactions) UpdateGetAllowedWithoutPermission() { c.ask() }

// flushed notes that something was. A flush that failed does not count: Pebble repeats it at once, and when the disk is full a compaction is what makes room.
func (c *compactions) flushed() {
	c.calm.Store(false)
	c.timer.Reset(calmAfter)
}

// read counts a read of the files that loses price to each sublevel.
func (c *compactions) read(price int64) {
	n := c.sublevels.Load()
	if n < shallow {
		return
	}
	price *= n
	if lost := c.lost.Add(price); lost >= compactionPrice && lost-price < compactionPrice {
		c.ask()
	}
}

// ask has a goroutine grant what is due.
func (c *compactions) ask() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.mu.asked && c.freeLocked() > 0 {
		c.mu.asked = true
		go c.grant()
	}
}

// runLocked counts one compaction more, or less.
func (c *compactions) runLocked(change int) {
	before := c.mu.running
	c.mu.running += change
	switch {
	case before <= 0 && c.mu.running > 0:
		c.mu.busy = procs.Busy()
	case before > 0 && c.mu.running <= 0:
		c.mu.busy()
	}
}

// Done implements pebble.CompactionGrantHandle. What reads lost meanwhile is paid for.
func (c *compactions) Done() {
	c.lost.Store(0)
	c.mu.Lock()
	c.runLocked(-1)
	c.mu.Unlock()
	c.grant()
}

// grant has Pebble start what is due, as far as there is room.
func (c *compactions) grant() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for c.mu.granting {
		c.mu.idle.Wait()
	}
	c.mu.granting, c.mu.asked = true, false
	for c.freeLocked() > 0 {
		c.mu.Unlock()
		started := c.due() && c.db.Schedule(c)
		c.mu.Lock()
		if !started {
			break
		}
		c.runLocked(1) // late: it may be done already
	}
	c.mu.granting = false
	c.mu.idle.Broadcast()
}

// due tells whether Pebble wants a compaction that is not to be put off.
func (c *compactions) due() bool {
	waiting, _ := c.db.GetWaitingCompaction()
	if !waiting {
		c.sublevels.Store(0)
		return false
	}
	n := int64(c.db.Metrics().Levels[0].Sublevels)
	c.sublevels.Store(n)
	if !c.calm.Load() && shallow <= n && n < deepest && c.lost.Load() < compactionPrice {
		return false
	}
	c.lost.Store(0)
	return true
}

// Started implements pebble.CompactionGrantHandle.
func (c *compactions) Started() {}

// MeasureCPU implements pebble.CompactionGrantHandle.
func (c *compactions) MeasureCPU(pebble.CompactionGoroutineKind) {}

// CumulativeStats implements pebble.CompactionGrantHandle.
func (c *compactions) CumulativeStats(pebble.CompactionGrantHandleStats) {}
