package wal

import (
	"fmt"

	"repld/internal/base/bulk"
)

// TruncateHead removes the oldest segments whose records are all at or below keepAfter and durable; never the one that is
// appended to. Removed files are recycled up to Options.Spares. The log's start moves before the files go, one by one, the
// oldest first, each step durable: a crash leaves a shorter log, never a gap (D19). It returns how many segments went. After an error
// the next call goes on with the same file.
func (l *Log) TruncateHead(keepAfter LSN) (removed int, err error) {
	l.head.Lock()
	defer l.head.Unlock()
	l.mu.Lock()
	start, next := l.mu.segs[0].prev, l.mu.segs[l.mayGo(keepAfter)].prev
	l.mu.Unlock()
	if start != next {
		l.keepEpochs(next)
	}
	for {
		s, busy := l.popHead(keepAfter)
		if s == nil {
			return removed, nil
		}
		l.head.leaving = s
		if err := l.discard(s, busy); err != nil {
			return removed, fmt.Errorf("trim segment %s: %w", s.path, err)
		}
		l.head.leaving = nil
		removed++
	}
}

// Shed gives the memory of a large frame back once it was synced and everybody has had time to read it there. Who comes later reads the file.
func (l *Log) Shed() {
	l.mu.Lock()
	var bytes int64
	if l.mu.durable == l.mu.end {
		bytes = l.mu.tail.shed()
	}
	l.mu.Unlock()
	bulk.Begin(int(bytes))()
}

// mayGo counts the oldest segments that may go. mu is held.
func (l *Log) mayGo(keepAfter LSN) int {
	if l.mu.closed {
		return 0
	}
	for i, s := range l.mu.segs[:len(l.mu.segs)-1] {
		if s.last.LSN > min(keepAfter, l.mu.durable.LSN) {
			return i
		}
	}
	return len(l.mu.segs) - 1
}

// popHead takes the oldest segment out of the log if it may go. busy tells that its file must not be used again: somebody reads it, or it could not
// be discarded before.
func (l *Log) popHead(keepAfter LSN) (s *segment, busy bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if s = l.head.leaving; s != nil && !l.mu.closed {
		return s, true
	}
	if l.mayGo(keepAfter) == 0 {
		return nil, false
	}
	s = l.mu.segs[0]
	l.mu.segs = l.mu.segs[1:]
	l.wakeReaders()
	return s, s.refs > 0
}

// discard recycles or removes the file of a segment that left the log. A file that is being read is only removed: its bytes
// stay as they are until it is closed.
func (l *Log) discard(s *segment, busy bool) error {
	if busy || l.prep.spareCount() >= l.o.Spares {
		return l.dir.remove(segmentName(s.seq))
	}
	if err := l.o.FS.Rename(s.path, l.dir.join(spareName(s.seq))); err != nil {
		return err
	}
	if err := l.dir.sync(); err != nil {
		return err
	}
	l.prep.addSpare(s.seq)
	return nil
}
