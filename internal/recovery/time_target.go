package recovery

import (
	"fmt"
	"time"

	"repld/internal/archive"
	"repld/internal/base/latetime"
	"repld/wal"
)

// Placement is where a frame lies relative to a [TimeTarget].
type Placement int

const (
	// ByTarget means that the frame and all before it were written by the target time.
	ByTarget Placement = iota
	// DatedAfterTarget means that the frame is after the target, unless a later one is ByTarget.
	DatedAfterTarget
	// AfterTarget means that all frames since the last ByTarget, and all later ones, are after it.
	AfterTarget
)

// TimeTarget finds a time in a sequence of frames (R19).
//
// Up to version 0.4.0, frame times could decrease when the active's clock was stepped. Frames that
// are dated after the target therefore count as written by it if the clock was ahead: the times
// return to the target or before it, and leave room for the period that those frames span. If the
// clock was set back instead, so that the target occurs twice, the first occurrence counts.
//
// The search reads no further past the target than the last frame before it is older than it.
type TimeTarget struct {
	Time time.Time
	// Reached is the latest time of a frame that is ByTarget. It starts as the time of the frame
	// before the first one, or zero if that is unknown.
	Reached time.Time

	ahead    time.Time     // of the first frame since the last ByTarget; zero if there is none
	aheadLSN wal.LSN       // of that frame
	span     time.Duration // from ahead to the latest frame since
	late     bool          // one of those frames is marked as dated too late
	passed   bool
}

// Place returns the placement of the next frame.
func (t *TimeTarget) Place(f *wal.Frame) Placement {
	switch {
	case t.passed:
	case f.Time.After(t.Time):
		if t.ahead.IsZero() {
			t.ahead, t.aheadLSN = f.Time, f.First
			t.passed = t.Reached.IsZero() && f.First > 1
		}
		t.late = t.late || latetime.IsMarked(f.Time)
		t.span = max(t.span, f.Time.Sub(t.ahead))
		if !t.passed && !t.Reached.Add(t.span).After(t.Time) {
			return DatedAfterTarget
		}
	case t.ahead.IsZero(), !f.Time.Before(t.Reached.Add(t.span - t.tolerance())):
		t.ahead, t.span = time.Time{}, 0
		t.late = false
		if f.Time.After(t.Reached) {
			t.Reached = f.Time
		}
		return ByTarget
	}
	t.passed = true
	return AfterTarget
}

// tolerance returns by how much a correction may exceed the step before it. The clock may also have
// drifted.
func (t *TimeTarget) tolerance() time.Duration {
	if t.Reached.IsZero() {
		return 0
	}
	return t.ahead.Sub(t.Reached) / 100
}

// Check returns an error if the frames after the target are dated in the future, or are marked as
// dated too late. A clock was then wrong, so they may have been written before the target.
func (t *TimeTarget) Check(now time.Time) error {
	if t.late {
		return fmt.Errorf("the target time cannot be found: a clock was set back, so the records "+
			"from LSN %d on may be older than their date, %s",
			t.aheadLSN, t.ahead.UTC().Format(time.RFC3339))
	}
	if !t.ahead.After(now.Add(archive.FutureSlack)) {
		return nil
	}
	return fmt.Errorf("the target time cannot be found: the records from LSN %d on are dated %s or later, which is in the future, "+
		"so a clock was wrong", t.aheadLSN, t.ahead.UTC().Format(time.RFC3339))
}

// RemedyWrongTimes is the remedy for the error of [TimeTarget.Check].
const RemedyWrongTimes = "find the record with replctl log grep, and use --to-lsn"
