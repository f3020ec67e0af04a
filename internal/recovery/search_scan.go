package recovery

import (
	"fmt"
	"strings"

	"repld/internal/archive"
	"repld/internal/operate/admin"
	"repld/wal"
)

// Scan adds the frames of [Scan] to the search, until wanted returns false. end is for the
// progress. If Target.Before matches nothing, the error has the reason [admin.ReasonNoMatch].
func (s *Search) Scan(
	start wal.Position, end wal.LSN, progress Progress, wanted func(*wal.Frame) bool,
	logs ...archive.Frames,
) (err error) {
	t, m := s.target, &s.Mistake
	report, step := progress.Throttled(), "searching the log"
	if t.Before != "" && t.After == 0 && t.Since.IsZero() {
		step = "searching all of the log; a flag like --since 1h is faster"
	}
	s.Unread, err = Scan(start, func(f *wal.Frame) error {
		if !wanted(f) {
			return archive.ErrStop
		}
		report(step, Share(f.First-1-start.LSN, end-start.LSN))
		return s.Add(f)
	}, logs...)
	if t.Before == "" {
		return err
	}
	for _, u := range s.Unread {
		if !u.IsGap() && (m.Matches == 0 || u.First < m.LSN) {
			return fmt.Errorf("the first match of %q may be in LSN %d to %d, which cannot be read: %w; "+
				"to search the later records, use --after %[3]d", t.Before, u.First, u.Last, u.Cause)
		}
	}
	switch {
	case m.Matches > 0: // later records cannot change the target
		return nil
	case err != nil:
		return fmt.Errorf("search the log after LSN %d for %q: %w", s.LSN, t.Before, err)
	}
	if s.ended {
		return &admin.Error{Code: admin.CodeUsage, Reason: admin.ReasonNoMatch, Message: fmt.Sprintf(
			"the first record that matches %q comes after --until or --through", t.Before)}
	}
	remedy := strings.Join(append(s.Unsearched(),
		"search with replctl log grep",
		"a pop, a move or GETDEL matches only ANY", "an expiry or eviction never matches, and needs --to-time"), "; ")
	return &admin.Error{Code: admin.CodeUsage, Reason: admin.ReasonNoMatch, Message: fmt.Sprintf(
		"no record after LSN %d matches %q, up to the end of the log at LSN %d; %s",
		max(start.LSN, t.After), t.Before, max(start.LSN, s.LSN), remedy)}
}

// Unsearched describes each range that [Search.Scan] has passed over.
func (s *Search) Unsearched() (list []string) {
	for _, u := range s.Unread {
		list = append(list, u.String())
	}
	return list
}
