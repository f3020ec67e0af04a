package store

import (
	"slices"
	"time"

	"repld/wal"
)

// arrivals tell a lagged standby how old a frame is at least, whatever its time says: the clock of the active that stamped it may have been ahead, by a day for one, and this node would apply nothing for
// that long (R19). A frame is as old as the moment at which it was seen in the log, and as any frame behind it.
type arrivals struct {
	now   func() time.Time
	pace  time.Duration // between two marks
	marks []arrival     // of frames that are not applied, in order
}

// arrival: the log reached lsn at the latest at that time.
type arrival struct {
	lsn wal.LSN
	at  time.Time
}

// newArrivals is exact to a hundredth of the delay.
func newArrivals(delay time.Duration, now func() time.Time) *arrivals {
	return &arrivals{now: now, pace: max(delay/100, 10*time.Millisecond)}
}

// look marks how far the log has come, and forgets what is applied.
func (a *arrivals) look(log *wal.Log, applied wal.LSN) {
	a.marks = slices.DeleteFunc(a.marks, func(m arrival) bool { return m.lsn <= applied })
	now, end := a.now(), log.End().LSN
	if n := len(a.marks); end == applied || n > 0 && (a.marks[n-1].lsn >= end || now.Sub(a.marks[n-1].at).Abs() < a.pace) {
		return
	}
	if t, err := log.TimeOf(end); err == nil && t.Before(now) {
		now = t
	}
	a.marks = append(a.marks, arrival{end, now})
}

// written is when f was written at the latest.
func (a *arrivals) written(f *wal.Frame) time.Time {
	at := f.Time
	for _, m := range a.marks {
		if m.lsn >= f.Last() && m.at.Before(at) {
			at = m.at
		}
	}
	return at
}
