package wal

import (
	"context"
	"math"
	"slices"
)

// Open skips the full segments before Options.SkipBefore, so that its time does not grow with the
// retained log. The next header says where such a segment ends. Its frames are known to lead there
// only once all of them have been read, so none is returned before that (R8).

// maySkip reports whether recovery can do without the frames in (prev, last].
func (r *recoverer) maySkip(prev, last Position) bool {
	epochsKnown := prev.Epoch == last.Epoch || last.LSN <= r.saved.Epochs.End.LSN
	return prev.LSN < last.LSN && last.LSN < r.o.SkipBefore && epochsKnown
}

// skipSegment adds a segment that ends at last, without reading it.
func (r *recoverer) skipSegment(s segmentFile, last Position) {
	r.segs = append(r.segs, &segment{
		seq: s.seq, path: s.path, prev: s.head.Prev, created: s.head.Created,
		last: last, end: s.size, size: s.size, skipped: true,
	})
	r.rec.Skipped = last.LSN
}

// unproven reports whether record lsn of the segment must not be read yet.
func (s *segment) unproven(lsn LSN) bool { return s.skipped && lsn > s.proven }

// SkippedDamage returns the unrepaired damage that has been found in skipped segments, if any.
func (l *Log) SkippedDamage() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, s := range l.mu.segs {
		if s.damage != nil {
			return s.damage
		}
	}
	return nil
}

// VerifySkipped verifies the segments that Open skipped and that have records after lsn. Readers do
// that as they reach them; call it before a step that depends on their success.
func (l *Log) VerifySkipped(after LSN) error {
	l.mu.Lock()
	segments := slices.DeleteFunc(slices.Clone(l.mu.segs), func(s *segment) bool { return s.last.LSN <= after })
	l.mu.Unlock()
	for _, s := range segments {
		if err := l.verifySkipped(s, math.MaxUint64); err != nil {
			return err
		}
	}
	return nil
}

// verifySkipped returns nil once record lsn of s may be read, or s is no longer in the log.
// Concurrent callers read the segment once.
func (l *Log) verifySkipped(s *segment, lsn LSN) error {
	l.verifying.Lock()
	defer l.verifying.Unlock()
	for {
		l.mu.Lock()
		closed, damage := l.mu.closed, s.damage
		pending := s.unproven(lsn) && slices.Contains(l.mu.segs, s)
		l.mu.Unlock()
		switch {
		case closed:
			return ErrClosed
		case !pending:
			return nil
		case damage != nil:
			return damage
		}
		if _, err := l.Scrub(context.Background(), s.seq, unpaced); err != nil {
			return err
		}
	}
}

// recordScrub stores what the scrub of a skipped segment found: a hole, or else the offsets of its
// frames in read. The caller must hold Log.mu.
func (s *segment) recordScrub(read *segment, h *Hole) {
	if h == nil {
		s.end, s.size, s.index = read.end, read.size, read.index
		s.skipped, s.damage = false, nil
		return
	}
	// An epoch has one writer (R2), so frames that reach the epoch in which the segment ends are of
	// this history. A peer with an earlier hole needs them.
	if h.From.Epoch == s.last.Epoch {
		s.proven = h.From.LSN
	}
	s.damage = &CorruptError{
		File: s.path, Offset: h.off, Expected: "frames that lead to " + s.last.String(),
		Found: h.Found, Good: s.prev, Proof: h.Proof, Advice: adviseRepair,
	}
}
