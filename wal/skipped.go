package wal

import (
	"context"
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
func (s *segment) unproven(lsn LSN) bool {
	return s.skipped && (s.damage == nil || (s.damage.after < lsn && lsn <= s.damage.upTo))
}

// VerifySkipped verifies the segments that Open skipped and that have records after lsn. Readers do
// that as they reach them; call it before a step that depends on their success.
func (l *Log) VerifySkipped(after LSN) error {
	l.mu.Lock()
	segments := slices.DeleteFunc(slices.Clone(l.mu.segs), func(s *segment) bool { return s.last.LSN <= after })
	l.mu.Unlock()
	for _, s := range segments {
		if err := l.verifySkipped(s, func() bool { return s.skipped }); err != nil {
			return err
		}
	}
	return nil
}

// verifySkipped returns nil once s is no longer in the log, or needs, which is called with l.mu
// held, is false. Concurrent callers read the segment once.
func (l *Log) verifySkipped(s *segment, needs func() bool) error {
	l.verifying.Lock()
	defer l.verifying.Unlock()
	for {
		l.mu.Lock()
		closed, damage := l.mu.closed, s.damage
		pending := needs() && slices.Contains(l.mu.segs, s)
		l.mu.Unlock()
		switch {
		case closed:
			return ErrClosed
		case !pending:
			return nil
		case damage != nil:
			return damage.err
		}
		if _, err := l.scrubSegment(context.Background(), s.seq, unpaced); err != nil {
			return err
		}
	}
}
