package wal

import (
	"context"
	"time"
)

// segmentDamage describes the holes that a scrub has found in a segment. It is immutable.
type segmentDamage struct {
	err   error
	since time.Time
	// Of a skipped segment, the records in (after, upTo] are not proven to belong to the log.
	after, upTo LSN
}

// NotifyDamage returns a channel that receives a value after SegmentInfo.Damaged has been set for a
// segment, by Scrub or by the first read of a skipped segment. It serves one receiver.
func (l *Log) NotifyDamage() <-chan struct{} { return l.damaged }

// Damage returns the first damage that has been found and not repaired, if any.
func (l *Log) Damage() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, s := range l.mu.segs {
		if s.damage != nil {
			return s.damage.err
		}
	}
	return nil
}

// scrubPastHoles returns the frames after the last hole of a skipped segment, given its first hole.
// They lead to the position in the next header, which proves them.
func (l *Log) scrubPastHoles(ctx context.Context, v segmentView, h *Hole) (read *segment, err error) {
	for h != nil {
		if h.cont <= v.from.off {
			return &segment{prev: v.last}, nil
		}
		v.from = indexEntry{prev: h.To, off: h.cont}
		v.from.prev.Epoch = h.From.Epoch
		for _, b := range l.saved.Epochs.List {
			if b.After.LSN < h.To.LSN {
				v.from.prev.Epoch = max(v.from.prev.Epoch, b.First.Epoch)
			}
		}
		read = &segment{prev: v.from.prev, last: v.from.prev}
		if h, err = l.scrub(ctx, v, read, unpaced); err != nil {
			return nil, err
		}
	}
	return read, nil
}

// recordScrub stores the result of scrubbing all of s: its first hole, if any, and for a skipped
// segment the proven frames in read. The caller must hold l.mu.
func (l *Log) recordScrub(s, read *segment, h *Hole) {
	if s.skipped {
		s.index = read.index
	}
	if h == nil {
		if s.skipped {
			s.end, s.size = read.end, read.size
		}
		s.skipped, s.damage = false, nil
		return
	}
	d := &segmentDamage{since: time.Now(), after: s.prev.LSN, upTo: read.prev.LSN}
	d.err = &CorruptError{
		File: s.path, Offset: h.off, Expected: "frames that lead to " + s.last.String(),
		Found: h.Found, Good: s.prev, Proof: h.Proof, Advice: "try again once the scrub has repaired or removed it",
	}
	// An epoch has one writer (R2), which proves the frames that reach the segment's last epoch.
	if h.From.Epoch == s.last.Epoch {
		d.after = h.From.LSN
	}
	if s.damage != nil {
		d.since = s.damage.since
	} else {
		select {
		case l.damaged <- struct{}{}:
		default:
		}
	}
	s.damage = d
}
