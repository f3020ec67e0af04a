package wal

import (
	"errors"
	"fmt"
	"sort"
	"time"
)

// PositionAt returns the last frame boundary at or before lsn, which may be the start or the end of
// the log. It returns ErrTrimmed if lsn is before the start.
func (l *Log) PositionAt(lsn LSN) (Position, error) {
	for {
		pos, err := l.positionAt(lsn)
		if err != errInMemory {
			return pos, err
		}
	}
}

func (l *Log) positionAt(lsn LSN) (Position, error) {
	l.mu.Lock()
	start, synced, end := l.mu.segs[0].prev, l.mu.segs[len(l.mu.segs)-1].last, l.mu.end
	f := l.mu.tail.frameAt(lsn)
	if f != nil && f.Last() != lsn {
		f = l.mu.tail.frameAt(f.First - 1)
	}
	l.mu.Unlock()
	switch {
	case lsn < start.LSN:
		return Position{}, trimmedError(lsn, start)
	case lsn == start.LSN:
		return start, nil
	case lsn >= end.LSN:
		return end, nil
	case f != nil:
		return f.End(), nil
	case lsn >= synced.LSN:
		return synced, nil
	}
	pos := start
	err := l.scan(lsn, func(w *frameWalker, st peekedFrame) bool {
		if pos = w.pos; st.found != foundFrame {
			return true // the end of the segment
		}
		return st.head.Last() > lsn
	})
	return pos, err
}

// FrameAt returns the frame that contains lsn. It returns ErrTrimmed if the record has been
// trimmed, and ErrGap if it is past the end of the log.
func (l *Log) FrameAt(lsn LSN) (f *Frame, err error) {
	for {
		if f, err = l.cachedFrame(lsn); f != nil || err != nil {
			return f, err
		}
		if f = l.skippedFirstFrame(lsn); f != nil {
			return f, nil
		}
		err = l.scan(lsn-1, func(_ *frameWalker, st peekedFrame) bool {
			if st.found != foundFrame || st.head.Last() < lsn {
				return false
			}
			f = st.copyFrame(&l.dec)
			return true
		})
		if err != errInMemory {
			return f, err
		}
	}
}

// TimeOf returns the wall-clock time of the frame that contains lsn. It returns the same errors as
// FrameAt.
func (l *Log) TimeOf(lsn LSN) (time.Time, error) {
	f, err := l.FrameAt(lsn)
	if err != nil {
		return time.Time{}, err
	}
	return f.Time, nil
}

// cachedFrame returns the frame that contains lsn from the tail cache, or nil if it is only on
// disk.
func (l *Log) cachedFrame(lsn LSN) (*Frame, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if start := l.mu.segs[0].prev; lsn <= start.LSN {
		return nil, trimmedError(lsn, start)
	}
	if lsn > l.mu.end.LSN {
		return nil, fmt.Errorf("%w: LSN %d is past the end of the log (LSN %d)", ErrGap, lsn, l.mu.end.LSN)
	}
	return l.mu.tail.frameAt(lsn), nil
}

func trimmedError(lsn LSN, start Position) error {
	return fmt.Errorf("%w: LSN %d, the log begins at %d", ErrTrimmed, lsn, start.LSN+1)
}

// segmentOf returns the segment that contains lsn, or else the last segment. The caller must hold
// l.mu.
func (l *Log) segmentOf(lsn LSN) *segment {
	i := sort.Search(len(l.mu.segs), func(i int) bool { return l.mu.segs[i].last.LSN >= lsn })
	return l.mu.segs[min(i, len(l.mu.segs)-1)]
}

// errInMemory means that the record is not in a segment file yet.
var errInMemory = errors.New("the record is in memory")

// scan iterates over the segment that contains record lsn+1, starting at or before that record,
// until stop returns true. After the segment's last frame, stop gets a step that is not a frame.
// scan restarts if the log is truncated or trimmed concurrently, and returns errInMemory if the log
// was truncated and has grown again.
func (l *Log) scan(lsn LSN, stop func(*frameWalker, peekedFrame) bool) error {
	for {
		l.mu.Lock()
		if start := l.mu.segs[0].prev; lsn < start.LSN {
			l.mu.Unlock()
			return trimmedError(lsn, start)
		}
		if lsn >= l.mu.end.LSN {
			l.mu.Unlock()
			return fmt.Errorf("%w: LSN %d is past the end of the log", ErrGap, lsn+1)
		}
		if lsn >= l.mu.segs[len(l.mu.segs)-1].last.LSN {
			l.mu.Unlock()
			return errInMemory
		}
		s, cuts, filled := l.segmentOf(lsn+1), l.mu.cuts, l.mu.filled
		if s.unproven(lsn + 1) {
			l.mu.Unlock()
			if err := l.verifySkipped(s, func() bool { return s.unproven(lsn + 1) }); err != nil {
				return err
			}
			continue
		}
		s.refs++
		e, end := s.seek(lsn), s.end
		l.mu.Unlock()
		var passed []indexEntry
		last := e.off
		err := l.scanSegment(s.path, e, end, func(w *frameWalker, st peekedFrame) bool {
			if w.off-last >= indexEvery {
				last = w.off
				passed = append(passed, indexEntry{prev: w.pos, off: last})
			}
			return stop(w, st)
		})
		l.mu.Lock()
		s.refs--
		again := cuts != l.mu.cuts || err != nil && s.seq < l.mu.segs[0].seq
		if err == nil && !again && filled == l.mu.filled {
			s.addIndexEntries(passed)
		}
		l.mu.Unlock()
		if !again {
			return err
		}
	}
}

func (l *Log) scanSegment(path string, e indexEntry, end int64, stop func(*frameWalker, peekedFrame) bool) error {
	f, err := l.o.FS.Open(path)
	if err != nil {
		return fmt.Errorf("open segment %s: %w", path, err)
	}
	defer f.Close()
	w := newFrameWalker(f, end, e.off, e.prev, MaxFrameBytes)
	for {
		st, err := w.peek()
		if err != nil {
			return fmt.Errorf("read segment %s at offset %d: %w", path, w.off, err)
		}
		if st.found != foundFrame && w.off < end {
			return corruptFrameError(path, w, st, fmt.Sprintf("the log was written up to offset %d", end))
		}
		if stop(w, st) {
			return nil
		}
		if st.found != foundFrame {
			return corruptFrameError(path, w, st, "the record has to be in this segment")
		}
		w.advance(st)
	}
}
