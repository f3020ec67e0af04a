package store

import (
	"slices"
	"time"

	"repld/wal"
)

// arrivalTracker gives a lagged standby a lower bound for the age of a frame, independent of its
// timestamp. If the active's clock was a day ahead, the standby would otherwise apply nothing for a
// day (R19). A frame is at least as old as its arrival in the local log, and as any later frame.
type arrivalTracker struct {
	now      func() time.Time
	interval time.Duration // minimum time between marks
	marks    []arrival     // for unapplied frames, in LSN order
}

// arrival records that the log had reached lsn by a certain time.
type arrival struct {
	lsn     wal.LSN
	at      time.Time // with a monotonic reading, so that a step of the clock does not age the mark
	written time.Time // timestamp of the frame; zero if unknown
}

// newArrivalTracker returns a tracker with a resolution of 1% of the delay.
func newArrivalTracker(delay time.Duration, now func() time.Time) *arrivalTracker {
	return &arrivalTracker{now: now, interval: max(delay/100, 10*time.Millisecond)}
}

// sample marks the current end of the log and drops the marks of applied frames.
func (a *arrivalTracker) sample(log *wal.Log, applied wal.LSN) {
	a.marks = slices.DeleteFunc(a.marks, func(m arrival) bool { return m.lsn <= applied })
	now, end := time.Now(), log.End().LSN
	if n := len(a.marks); end == applied || n > 0 && (a.marks[n-1].lsn >= end || now.Sub(a.marks[n-1].at) < a.interval) {
		return
	}
	written, _ := log.TimeOf(end) // the arrival alone is also a bound
	a.marks = append(a.marks, arrival{lsn: end, at: now, written: written})
}

// age returns the least time that has passed since f was written.
func (a *arrivalTracker) age(f *wal.Frame) time.Duration {
	now, host := a.now(), time.Now()
	age := max(now.Sub(f.Time), 0)
	for _, m := range a.marks {
		if m.lsn < f.Last() {
			continue
		}
		age = max(age, host.Sub(m.at))
		if !m.written.IsZero() {
			age = max(age, now.Sub(m.written))
		}
	}
	return age
}
