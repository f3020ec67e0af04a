package kv

import (
	"slices"

	"repld/internal/base/maxprocs"
	"repld/wal"
)

// Effort estimates the processor time of a command from the rows and bytes that it reads and
// writes. Its unit is one small row of a scan.
type Effort int

const (
	// LongEffort is where a command begins to delay others noticeably: about a millisecond.
	LongEffort Effort = 4096

	scanEffort   Effort = 1
	pointEffort  Effort = 2 // to read or write one row
	searchEffort Effort = 8 // in addition, if no cache has the row
	effortBytes         = 128
)

// LongHandler is called once if a command goes on after [LongEffort]. canStop says that its reads
// are nonblocking. If the handler then returns true, they fail with a [Miss] for which
// [Miss.IsLong] is true, and so do its writes.
type LongHandler func(canStop bool) (stop bool)

// effortMeter measures the command in progress.
type effortMeter struct {
	used   Effort
	onLong LongHandler // nil once it was called
}

func (m *effortMeter) add(rows Effort, bytes int) { m.used += rows + Effort(bytes/effortBytes) }

// WatchEffort starts to measure a command. onLong may be nil.
func (r *stateReader) WatchEffort(onLong LongHandler) { r.effort = effortMeter{onLong: onLong} }

// Effort returns the effort since WatchEffort.
func (r *stateReader) Effort() Effort { return r.effort.used }

// WatchEffort is like that of a [ReadView], until the record ends.
func (t *Txn) WatchEffort(onLong LongHandler) { t.q.reader.WatchEffort(onLong) }

// Effort returns the effort since WatchEffort.
func (t *Txn) Effort() Effort { return t.q.reader.Effort() }

// ExpectEffort counts work that the command is about to do. It returns a [Miss] if the command must
// stop instead.
func (r *stateReader) ExpectEffort(e Effort) error {
	r.effort.add(e, 0)
	if r.mustStop() {
		return r.miss
	}
	return nil
}

// ExpectEffort is like that of a [ReadView].
func (t *Txn) ExpectEffort(e Effort) error { return t.q.reader.ExpectEffort(e) }

// mustStop reports whether the next read or write must fail with r.miss. Asking before each step
// means that a command is never discarded for a large value that was its last.
func (r *stateReader) mustStop() bool { return r.effort.used >= LongEffort && r.handleLong() }

func (r *stateReader) handleLong() (stop bool) {
	if onLong := r.effort.onLong; onLong != nil {
		r.effort.onLong = nil
		canStop := r.nonblocking && r.miss == nil
		if onLong(canStop) && canStop {
			r.miss = &Miss{s: r.s, long: true}
		}
	}
	return r.miss.IsLong()
}

// drainBuffer is [Store.drainBuffer] for a command. Waiting for a large record makes it long.
func (r *stateReader) drainBuffer() error {
	if r.s.buffer.largeApply.Load() {
		if err := r.ExpectEffort(LongEffort); err != nil {
			return err
		}
	}
	return r.s.drainBuffer()
}

// beginLargeApply gives Apply a processor if a frame consists of one large record.
func (s *Store) beginLargeApply(frames []*wal.Frame) (end func()) {
	if !slices.ContainsFunc(frames, func(f *wal.Frame) bool { return f.Raw > wal.DefaultFrameBytes }) {
		return func() {}
	}
	s.buffer.largeApply.Store(true)
	endBusy := maxprocs.BeginBusy()
	return func() {
		endBusy()
		s.buffer.largeApply.Store(false)
	}
}
