package feed

import (
	"sync"
	"sync/atomic"
	"time"

	"repld/wal"
)

// Source is the log that is told.
type Source interface {
	// Changes returns the log and up to where its records are committed and visible to clients of this node.
	Changes() (log *wal.Log, visible wal.Position)
}

// Feed is what the readers of one node share.
type Feed struct {
	source Source

	used    atomic.Int64 // unix seconds, when somebody last read
	waiting atomic.Int64 // readers that wait for something new
	waking  atomic.Bool  // they will be woken
	slots   chan struct{}

	mu struct {
		sync.Mutex
		recent []*page // that became visible last, without a gap
		bytes  int64   // of recent, decompressed
	}

	// Never taken while mu is: changes are decoded under it.
	waits struct {
		sync.Mutex
		all    map[*waiter]struct{}
		looked wal.Position // up to where look has been
	}
}

// page is a frame whose changes are decoded when the first reader asks.
type page struct {
	*wal.Frame
	once    sync.Once
	changes []Change
	err     error
}

// read returns the changes of the page.
func (p *page) read() ([]Change, error) {
	p.once.Do(func() { p.changes, p.err = changesOf(p.Frame) })
	return p.changes, p.err
}

const (
	keepPages    = 4096
	keepBytes    = 16 << 20
	keepFor      = 60                    // seconds after the last question
	fromLog      = 8                     // readers that read the log at a time
	lookEach     = 2 * time.Microsecond  // for each who waits, between two looks
	longestPause = 50 * time.Millisecond // between a change and its readers, however many they are
)

// New returns the feed of a source.
func New(source Source) *Feed {
	f := &Feed{source: source, slots: make(chan struct{}, fromLog)}
	f.waits.all = map[*waiter]struct{}{}
	return f
}

// Applied is told, in their order, of the frames that have become visible. It decodes nothing: whoever writes must not wait for readers.
func (f *Feed) Applied(frames []*wal.Frame) {
	if f.waiting.Load() > 0 || time.Now().Unix()-f.used.Load() <= keepFor {
		f.keep(frames)
	}
	f.wake()
}

// Replaced is told that the state is another one.
func (f *Feed) Replaced() {
	f.mu.Lock()
	f.mu.recent, f.mu.bytes = nil, 0
	f.mu.Unlock()
	f.wake()
}

func (f *Feed) keep(frames []*wal.Frame) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, frame := range frames {
		if n := len(f.mu.recent); n > 0 && f.mu.recent[n-1].Hash != frame.Prev {
			f.mu.recent, f.mu.bytes = nil, 0
		}
		f.mu.recent = append(f.mu.recent, &page{Frame: frame})
		f.mu.bytes += int64(frame.Raw)
	}
	for len(f.mu.recent) > keepPages || f.mu.bytes > keepBytes {
		f.mu.bytes -= int64(f.mu.recent[0].Raw)
		f.mu.recent[0] = nil
		f.mu.recent = f.mu.recent[1:]
	}
}

// wake has those who wait looked after soon, and the later the more they are.
func (f *Feed) wake() {
	n := f.waiting.Load()
	if n == 0 || f.waking.Swap(true) {
		return
	}
	time.AfterFunc(min(time.Duration(n)*lookEach, longestPause), func() {
		f.waking.Store(false)
		f.look()
	})
}

// held returns the page that holds a record, if it is in memory.
func (f *Feed) held(lsn wal.LSN) *page {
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
