package feed

import (
	"sync"
	"sync/atomic"
	"time"

	"repld/wal"
)

// Source provides the log that the feed reads.
type Source interface {
	// Changes returns the log and the position up to which it is committed and visible to clients
	// of this node.
	Changes() (log *wal.Log, visible wal.Position)
}

// Feed is the change feed of one node, shared by all readers.
type Feed struct {
	source Source

	lastRead atomic.Int64 // time of the last Read, in Unix seconds
	waiting  atomic.Int64 // number of readers waiting for changes
	waking   atomic.Bool  // a call to notifyWaiters is scheduled
	// slots is a semaphore that limits how many readers read from the log.
	slots chan struct{}

	mu struct {
		sync.Mutex
		recent []*page // the latest visible frames, contiguous
		bytes  int64   // decompressed size of recent
	}

	// waits must not be locked while mu is held, because changes are decoded under waits.
	waits struct {
		sync.Mutex
		all    map[*waiter]struct{}
		looked wal.Position // notifyWaiters has checked up to here
	}
}

// page is a frame whose changes are decoded on first use.
type page struct {
	*wal.Frame
	once    sync.Once
	changes []Change
	err     error
}

// decodedChanges returns the changes of the page.
func (p *page) decodedChanges() ([]Change, error) {
	p.once.Do(func() { p.changes, p.err = changesOf(p.Frame) })
	return p.changes, p.err
}

const (
	maxCachedPages     = 4096
	maxCachedBytes     = 16 << 20
	cacheIdleSeconds   = 60                    // caching stops this long after the last Read
	maxLogReaders      = 8                     // limit on concurrent readers of the log
	wakeDelayPerWaiter = 2 * time.Microsecond  // delay before notifyWaiters, per waiting reader
	maxWakeDelay       = 50 * time.Millisecond // upper bound on that delay
)

// New returns the feed of a source.
func New(source Source) *Feed {
	f := &Feed{source: source, slots: make(chan struct{}, maxLogReaders)}
	f.waits.all = map[*waiter]struct{}{}
	return f
}

// IsAheadInLastEpoch reports whether id is in the log's last epoch, but beyond its end. On the
// active, which has written all of that epoch, such an id is from another group.
func (f *Feed) IsAheadInLastEpoch(id ID) bool {
	log, _ := f.source.Changes()
	end := log.End()
	return id.Epoch == end.Epoch && id.LSN > end.LSN && id.Epoch != 0
}

// OnApplied must be called with newly visible frames, in log order. It does not decode them, so
// that writers never wait for readers.
func (f *Feed) OnApplied(frames []*wal.Frame) {
	if f.waiting.Load() > 0 || time.Now().Unix()-f.lastRead.Load() <= cacheIdleSeconds {
		f.cacheFrames(frames)
	}
	f.scheduleNotify()
}

// OnStateReplaced must be called after the state has been replaced.
func (f *Feed) OnStateReplaced() {
	f.mu.Lock()
	f.mu.recent, f.mu.bytes = nil, 0
	f.mu.Unlock()
	f.scheduleNotify()
}

func (f *Feed) cacheFrames(frames []*wal.Frame) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, frame := range frames {
		if n := len(f.mu.recent); n > 0 && f.mu.recent[n-1].Hash != frame.Prev {
			f.mu.recent, f.mu.bytes = nil, 0
		}
		f.mu.recent = append(f.mu.recent, &page{Frame: frame})
		f.mu.bytes += int64(frame.Raw)
	}
	for len(f.mu.recent) > maxCachedPages || f.mu.bytes > maxCachedBytes {
		f.mu.bytes -= int64(f.mu.recent[0].Raw)
		f.mu.recent[0] = nil
		f.mu.recent = f.mu.recent[1:]
	}
}

// scheduleNotify schedules notifyWaiters after a delay that grows with the number of waiting
// readers.
func (f *Feed) scheduleNotify() {
	n := f.waiting.Load()
	if n == 0 || f.waking.Swap(true) {
		return
	}
	time.AfterFunc(min(time.Duration(n)*wakeDelayPerWaiter, maxWakeDelay), func() {
		f.waking.Store(false)
		f.notifyWaiters()
	})
}

// cachedPage returns the cached page that contains lsn, or nil.
func (f *Feed) cachedPage(lsn wal.LSN) *page {
	f.mu.Lock()
	defer f.mu.Unlock()
	low, high := 0, len(f.mu.recent)
	for low < high {
		if mid := (low + high) / 2; f.mu.recent[mid].Last() < lsn {
			low = mid + 1
		} else {
			high = mid
		}
	}
	if low == len(f.mu.recent) || f.mu.recent[low].First > lsn {
		return nil
	}
	return f.mu.recent[low]
}
