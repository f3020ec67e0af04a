package recovery

import (
	"errors"
	"fmt"

	"repld/internal/archive"
	"repld/wal"
)

// Join returns a log that takes as many frames as it can from each of logs in turn, and ignores nil
// ones. It returns the errors of those that have failed since the last frame.
func Join(logs ...archive.Frames) archive.Frames {
	return func(from wal.Position, fn func(*wal.Frame) error) error {
		failures, err := readJoined(logs, &from, fn)
		return errors.Join(append(failures, err)...)
	}
}

// readJoined advances at. It returns either the errors of the logs, or that of fn.
func readJoined(
	logs []archive.Frames, at *wal.Position, fn func(*wal.Frame) error,
) (failures []error, stopped error) {
	start := *at
	for _, log := range logs {
		if log == nil {
			continue
		}
		err := log(*at, func(f *wal.Frame) error {
			*at = f.End()
			failures = nil
			stopped = fn(f)
			return stopped
		})
		if stopped != nil {
			return nil, err
		}
		if err != nil {
			failures = append(failures, err)
		}
	}
	if *at != start && errors.Is(errors.Join(failures...), wal.ErrTrimmed) {
		return readJoined(logs, at, fn) // a node may have archived and trimmed its log meanwhile
	}
	return failures, nil
}

// Unread is a range of records that [Scan] has passed over.
type Unread struct {
	First, Last wal.LSN
	Cause       error
}

// String returns the range and its cause as a clause.
func (u Unread) String() string {
	cause := u.Cause.Error()
	if errors.Is(u.Cause, wal.ErrTrimmed) {
		cause = "they are no longer in the log"
	}
	return fmt.Sprintf("LSN %d to %d are not searched: %s", u.First, u.Last, cause)
}

// Scan is like [Join] for a search: where no log has the next frame, it goes on with the first that
// one of them has. Also with an error, it returns the ranges that it has passed over.
func Scan(at wal.Position, fn func(*wal.Frame) error, logs ...archive.Frames) (all []Unread, _ error) {
	for {
		failures, err := readJoined(logs, &at, fn)
		next := at
		for _, failure := range failures {
			missing, ok := errors.AsType[*archive.MissingError](failure)
			if ok && missing.Next.LSN > at.LSN && (next == at || missing.Next.LSN < next.LSN) {
				next = missing.Next
			}
		}
		switch n := len(all); {
		case next == at:
			return all, errors.Join(append(failures, err)...)
		case n > 0 && all[n-1].Last == at.LSN && !all[n-1].IsGap():
			all[n-1].Last = next.LSN
		default:
			all = append(all, Unread{at.LSN + 1, next.LSN, failures[0]})
		}
		at = next
	}
}

// IsGap reports whether no log has the records, as opposed to one that fails to read them.
func (u Unread) IsGap() bool {
	return (errors.Is(u.Cause, archive.ErrGap) && !errors.Is(u.Cause, archive.ErrHistory)) ||
		errors.Is(u.Cause, wal.ErrTrimmed)
}
