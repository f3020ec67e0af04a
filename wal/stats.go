package wal

import "time"

// Busy returns how long the current write or sync has been running, or 0 if there is none (D17).
func (l *Log) Busy() time.Duration {
	if since := l.busySince.Load(); since != 0 {
		return time.Since(time.Unix(0, since))
	}
	return 0
}

// Stats are counters since Open.
type Stats struct {
	Frames, Records, Bytes uint64        // appended
	Writes, Syncs          uint64        // of segment files
	SyncTime               time.Duration // spent in syncs
	Rotations              uint64        // segments begun
}

// Stats returns the counters.
func (l *Log) Stats() Stats {
	return Stats{
		Frames: l.stats.frames.Load(), Records: l.stats.records.Load(), Bytes: l.stats.bytes.Load(),
		Writes: l.stats.writes.Load(), Syncs: l.stats.syncs.Load(),
		SyncTime: time.Duration(l.stats.syncTime.Load()), Rotations: l.stats.rotations.Load(),
	}
}

// SegmentInfo describes a segment.
type SegmentInfo struct {
	Seq     uint64
	Path    string
	First   LSN
	Last    LSN       // First-1 while empty
	Bytes   int64     // bytes in use
	Size    int64     // file size
	Created time.Time // when the segment was started
	Skipped bool      // not verified since Open, so Bytes is an upper bound
	Damaged time.Time // since when scrubs have found a hole in it; zero if none
}

// Segments lists the segments, the oldest first.
func (l *Log) Segments() []SegmentInfo {
	l.mu.Lock()
	defer l.mu.Unlock()
	out := make([]SegmentInfo, len(l.mu.segs))
	for i, s := range l.mu.segs {
		out[i] = SegmentInfo{
			Seq: s.seq, Path: s.path, First: s.prev.LSN + 1, Last: s.last.LSN,
			Bytes: s.end, Size: s.size, Created: s.created, Skipped: s.skipped,
		}
		if s.damage != nil {
			out[i].Damaged = s.damage.since
		}
	}
	return out
}

// Bytes returns the total size of the segment files.
func (l *Log) Bytes() int64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	var n int64
	for _, s := range l.mu.segs {
		n += s.size
	}
	return n
}
