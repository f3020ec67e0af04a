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

	"repld/internal/base/durable"
	"repld/internal/operate/admin"
)

const (
	// ScheduleFile, in the directory of the group, has what is planned.
	ScheduleFile = "switchover"
	// MaxSchedule is how far ahead a switchover may be scheduled: nobody remembers for longer what is to happen by itself.
	MaxSchedule = 7 * 24 * time.Hour
	// ScheduleGrace is how late a scheduled switchover may begin: the node was restarting, or the target was not ready. Later it would come as a surprise.
	ScheduleGrace = time.Minute
	scheduleLook  = 100 * time.Millisecond
	scheduleAgain = time.Second // between tries, each of which asks the operator's hook
	maxScheduled  = 16 << 10    // bytes of the file
)

// plan is the switchover that a person planned for later, on the node that is to hand over: the file `switchover`, so that it outlives a restart. One at a time. It ends when it
// was tried, was cancelled, comes too late, or another node holds the epoch: then what the person had in mind is over.
type plan struct {
	fs      vfs.FS
	path    string
	changed chan struct{} // capacity 1

	mu struct {
		sync.Mutex
		next  *admin.Scheduled
		begun bool // next is under way
	}
}

// open reads what was planned before the start. A file that cannot be understood plans nothing: bad says why.
func (s *plan) open(files vfs.FS, path string) (bad, err error) {
	s.fs, s.path, s.changed = files, path, make(chan struct{}, 1)
	f, err := files.Open(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("open %s: %w", path, err)
	}
	text, err := io.ReadAll(io.LimitReader(f, maxScheduled))
	if err := errors.Join(err, f.Close()); err != nil {
		return nil, fmt.Errorf("read %s: %w", path, err)
	}
	next := new(admin.Scheduled)
	if err := json.Unmarshal(text, next); err != nil || next.At.IsZero() {
		return fmt.Errorf("%s: invalid switchover schedule %q", path, text[:min(len(text), 100)]), nil
	}
	s.mu.next = next
	return nil, nil
}

func (s *plan) get() *admin.Scheduled {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.mu.next
}

// set plans next, durably. Asked for the same again it changes nothing and says so.
func (s *plan) set(next admin.Scheduled) (already bool, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if old := s.mu.next; old != nil {
		if old.To == next.To && old.At.Equal(next.At) {
			return true, nil
		}
		return false, &admin.Error{Code: admin.CodeRefused, Message: fmt.Sprintf("a switchover to %s is scheduled at %s already: cancel it with replctl switchover --cancel", old.Whom(), old.At.UTC().Format(time.RFC3339))}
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

// cancel forgets what is planned, unless it has begun; nil when there was nothing.
func (s *plan) cancel() (*admin.Scheduled, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.mu.begun {
		return nil, &admin.Error{Code: admin.CodeRefused, Message: "the scheduled switchover has begun"}
	}
	return s.forgetLocked()
}

// begin marks next as under way, false if it was cancelled meanwhile.
func (s *plan) begin(next *admin.Scheduled) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mu.begun = s.mu.next == next
	return s.mu.begun
}

// end forgets next after it was tried, or will not be.
func (s *plan) end(next *admin.Scheduled) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.mu.next != next {
		return nil // cancelled
	}
	s.mu.begun = false
	_, err := s.forgetLocked()
	return err
}

// forgetLocked removes the file first: what is not planned here must not be planned after a restart either. If that fails it is forgotten all the same, by the running node.
func (s *plan) forgetLocked() (old *admin.Scheduled, err error) {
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

func (s *plan) kick() {
	select {
	case s.changed <- struct{}{}:
	default:
	}
}
