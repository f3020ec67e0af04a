// Package latetime marks a time that is known to be later than the event that it dates.
//
// The times of frames never decrease, so they are too late for a while after a clock was set back.
// A recovery target must not be sought among them. The mark is part of the value, because the
// released versions refuse frames with unknown flags: a late time is the last nanosecond of its
// second.
package latetime

import "time"

const lastNanosecond = time.Second - 1

// Mark returns the first marked time that is not before t.
func Mark(t time.Time) time.Time { return t.Truncate(time.Second).Add(lastNanosecond) }

// Unmark returns the first time without the mark that is not before t.
func Unmark(t time.Time) time.Time {
	if IsMarked(t) {
		return t.Add(time.Nanosecond)
	}
	return t
}

// IsMarked reports whether t has the mark.
func IsMarked(t time.Time) bool { return time.Duration(t.Nanosecond()) == lastNanosecond }
