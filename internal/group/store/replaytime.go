package store

import (
	"time"

	"repld/wal"
)

// ReplayTime estimates how long this node needs to apply the records in (from, to], including those
// that it has yet to receive.
func (s *Store) ReplayTime(from, to wal.LSN) time.Duration {
	if to <= from {
		return 0
	}
	return s.Applier.estimateApplyTime(uint64(to-from), logBytes(s.Log.Segments(), from, to))
}

// LogBytesAfter estimates the size of the records after an LSN.
func (s *Store) LogBytesAfter(lsn wal.LSN) int64 {
	return logBytes(s.Log.Segments(), lsn, max(lsn, s.Log.End().LSN))
}

// logBytes estimates the log size of the records in (from, to]. It assumes a uniform record size
// within each segment and beyond the last one.
func logBytes(segments []wal.SegmentInfo, from, to wal.LSN) int64 {
	var bytes, perRecord float64
	seen := from // records up to here are counted
	for _, s := range segments {
		if s.Last < s.First || s.Last <= from || s.First > to {
			continue
		}
		perRecord = float64(s.Bytes) / float64(s.Last-s.First+1)
		last := min(s.Last, to)
		bytes += perRecord * float64(last-max(s.First-1, from))
		seen = max(seen, last)
	}
	return int64(bytes + perRecord*float64(to-seen))
}

// FrameAgeSeconds returns the age in seconds of the frame that contains lsn, or 0 if the log does
// not have it.
func (s *Store) FrameAgeSeconds(lsn wal.LSN) float64 {
	t, err := s.Log.TimeOf(lsn)
	if err != nil || t.IsZero() {
		return 0
	}
	return max(0, time.Since(t).Seconds())
}
