package switchover

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"sync"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/internal/base/datadir"
	"repld/internal/base/durable"
	"repld/internal/group/refusal"
	"repld/internal/operate/admin"
)

const (
	// ScheduleFile is the file in the group directory that stores a scheduled switchover.
	ScheduleFile = datadir.Switchover
	// MaxSchedule is how far ahead a switchover can be scheduled. Operators would forget one that
	// is further away.
	MaxSchedule = 7 * 24 * time.Hour
	// ScheduleGrace is how late a scheduled switchover may start, for example after a restart or if
	// the target was not ready. A later start would surprise the operator.
	ScheduleGrace         = time.Minute
	schedulePollInterval  = 100 * time.Millisecond
	scheduleRetryInterval = time.Second // each attempt runs the pre_promote hook
	maxScheduleFileBytes  = 16 << 10
)

// scheduleStore holds at most one scheduled switchover, on the node that will hand over. It is
// persisted in the file `switchover`. The entry is removed when it has been attempted or canceled,
// is overdue, or has become obsolete because another node holds the epoch.
type scheduleStore struct {
	fs      vfs.FS
	path    string
	changed chan struct{} // capacity 1

	mu struct {
		sync.Mutex
		next  *admin.ScheduledSwitchover
		begun bool // next is in progress
	}
}

// open loads the persisted schedule. If the file is invalid, nothing is scheduled and bad describes
// the problem.
func (s *scheduleStore) open(files vfs.FS, path string) (bad, err error) {
	s.fs, s.path, s.changed = files, path, make(chan struct{}, 1)
	f, err := files.Open(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("open %s: %w", path, err)
	}
	text, err := io.ReadAll(io.LimitReader(f, maxScheduleFileBytes))
	if err := errors.Join(err, f.Close()); err != nil {
		return nil, fmt.Errorf("read %s: %w", path, err)
	}
	next := new(admin.ScheduledSwitchover)
	if err := json.Unmarshal(text, next); err != nil || next.At.IsZero() {
		return fmt.Errorf("%s: invalid switchover schedule %q", path, text[:min(len(text), 100)]), nil
	}
	s.mu.next = next
	return nil, nil
}

func (s *scheduleStore) get() *admin.ScheduledSwitchover {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.mu.next
}

// set durably schedules next. If the same switchover is already scheduled, it reports that and
// changes nothing.
func (s *scheduleStore) set(next admin.ScheduledSwitchover) (already bool, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if old := s.mu.next; old != nil {
		if old.To == next.To && old.At.Equal(next.At) {
			return true, nil
		}
		fact := fmt.Sprintf("a switchover to %s is scheduled at %s already", old.TargetText(), old.At.UTC().Format(time.RFC3339))
		return false, refusal.Error(refusal.New(refusal.ReasonScheduled, fact, "cancel it with replctl switchover --cancel"))
	}
	text, err := json.Marshal(next)
	if err == nil {
		err = durable.ReplaceFile(s.fs, s.path, text)
	}
	if err != nil {
		return false, fmt.Errorf("schedule a switchover: %w", err)
	}
	s.mu.next = &next
	s.kick()
	return false, nil
}

// cancel removes and returns the scheduled switchover, or nil if there is none. It fails if the
// switchover has started.
func (s *scheduleStore) cancel() (*admin.ScheduledSwitchover, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.mu.begun {
		return nil, refusal.Error(refusal.New(refusal.ReasonBusy, "the scheduled switchover has begun", "see replctl status"))
	}
	return s.clearLocked()
}

// markStarted marks next as in progress. It returns false if next has been canceled.
func (s *scheduleStore) markStarted(next *admin.ScheduledSwitchover) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mu.begun = s.mu.next == next
	return s.mu.begun
}

// removeFinished removes next after it was attempted or abandoned.
func (s *scheduleStore) removeFinished(next *admin.ScheduledSwitchover) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.mu.next != next {
		return nil // cancelled
	}
	s.mu.begun = false
	_, err := s.clearLocked()
	return err
}

// clearLocked removes the file first, so that the switchover does not reappear after a restart. If
// that fails, it still clears the schedule in memory.
func (s *scheduleStore) clearLocked() (old *admin.ScheduledSwitchover, err error) {
	if s.mu.next == nil {
		return nil, nil
	}
	if err = s.fs.Remove(s.path); errors.Is(err, fs.ErrNotExist) {
		err = nil
	}
	if err == nil {
		err = durable.SyncDir(s.fs, s.fs.PathDir(s.path))
	}
	old, s.mu.next = s.mu.next, nil
	s.kick()
	if err != nil {
		err = fmt.Errorf("the scheduled switchover was canceled, but its file could not be removed and a restart would restore it: %w", err)
	}
	return old, err
}

func (s *scheduleStore) kick() {
	select {
	case s.changed <- struct{}{}:
	default:
	}
}
