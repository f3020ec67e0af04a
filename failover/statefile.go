package failover

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"sync"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/internal/base/durable"
	"repld/internal/base/failpoint"
)

// slotBytes is the distance between the two slots. It is much larger than a sector or page, so a
// torn or misdirected write to one slot does not reach the other.
const slotBytes = 64 << 10

// StateFileOptions configures a StateFile.
type StateFileOptions struct {
	FS   vfs.FS // default vfs.Default
	Dir  string // required; must exist and be durable
	Name string // file name in Dir, default "epoch"
	// Create writes a blank state if the file is missing. A node that has a log must not set it,
	// because it could violate grants that it has forgotten (R3, R11).
	Create bool
}

// EnsureDefaults sets unset fields to their defaults.
func (o *StateFileOptions) EnsureDefaults() {
	if o.FS == nil {
		o.FS = vfs.Default
	}
	if o.Name == "" {
		o.Name = "epoch"
	}
}

// Validate returns an error if an option is invalid.
func (o *StateFileOptions) Validate() error {
	if o.Dir == "" {
		return fmt.Errorf("slots: Dir: %w: empty", ErrInvalid)
	}
	return nil
}

// SlotsRecovery describes what OpenSlots found.
type SlotsRecovery struct {
	Created bool    // the file was missing and has been created
	Bad     []error // a *CorruptError for each slot that was repaired from the other
	Behind  bool    // one slot was older because a write was interrupted
}

// StateFile stores a State in two checksummed slots of one file. Write updates and syncs one slot
// and then the other. Afterwards either slot alone has the newest state, so corruption of one loses
// nothing (D11). An interrupted write leaves the other slot intact (D22). StateFile is safe for
// concurrent use.
type StateFile struct {
	path string

	mu struct {
		sync.Mutex
		file  vfs.File
		state State
		err   error // sticky; fails all later writes (R10)
	}
}

// OpenSlots opens a StateFile and repairs a damaged or outdated slot from the other one. It fails
// if both slots are damaged or the version is unknown, because guessing an epoch could let a fenced
// node write.
func OpenSlots(o StateFileOptions) (*StateFile, SlotsRecovery, error) {
	o.EnsureDefaults()
	var rec SlotsRecovery
	if err := o.Validate(); err != nil {
		return nil, rec, err
	}
	s := &StateFile{path: o.FS.PathJoin(o.Dir, o.Name)}
	if _, err := o.FS.Stat(s.path); errors.Is(err, fs.ErrNotExist) {
		if !o.Create {
			return nil, rec, fmt.Errorf("%s: %w: the epochs that this node has granted are unknown; "+
				"if a peer has the data, move the data directory away, and the node is seeded again; "+
				"if this is the only copy, keep it, and put the file back or restore a backup", s.path, ErrMissing)
		}
		if err := createStateFile(o, s.path); err != nil {
			return nil, rec, fmt.Errorf("create %s: %w", s.path, err)
		}
		rec.Created = true
	} else if err != nil {
		return nil, rec, fmt.Errorf("open epoch file: %w", err)
	}
	f, err := o.FS.OpenReadWrite(s.path, vfs.WriteCategoryUnspecified)
	if err != nil {
		return nil, rec, fmt.Errorf("open epoch file: %w", err)
	}
	s.mu.file = f
	if err := s.recover(&rec); err != nil {
		return nil, rec, errors.Join(err, f.Close())
	}
	return s, rec, nil
}

// State returns the state last written.
func (s *StateFile) State() State {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.mu.state
}

// Write persists next under a new generation and returns it as stored. After a failed write or sync
// the contents of the file are unknown, so nothing is retried and every later Write returns
// ErrFailed (R10).
func (s *StateFile) Write(next State) (State, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.mu.err != nil {
		return State{}, s.mu.err
	}
	next.Generation = s.mu.state.Generation + 1
	envelope, err := encodeState(next)
	if err != nil {
		return State{}, fmt.Errorf("%s: %w", s.path, err)
	}
	for i := range 2 {
		if err := writeSlot(s.mu.file, i, envelope); err != nil {
			s.mu.err = fmt.Errorf("%s: %w: %w", s.path, ErrFailed, err)
			return State{}, s.mu.err
		}
		if i == 0 {
			failpoint.Hit(failpoint.SlotBetween)
		}
	}
	failpoint.Hit(failpoint.SlotWritten)
	s.mu.state = next
	return next, nil
}

// Close releases the file. Later writes are refused.
func (s *StateFile) Close() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.mu.file == nil {
		return nil
	}
	err := s.mu.file.Close()
	s.mu.file = nil
	if s.mu.err == nil {
		s.mu.err = fmt.Errorf("%s: %w", s.path, ErrClosed)
	}
	return err
}

// recover chooses the newest valid slot and updates the other one from it.
func (s *StateFile) recover(rec *SlotsRecovery) error {
	var states [2]*State
	for i := range states {
		st, err := s.readSlot(i)
		var corrupt *CorruptError
		switch {
		case err == nil:
			states[i] = &st
		case errors.As(err, &corrupt):
			rec.Bad = append(rec.Bad, err)
		default:
			return err
		}
	}
	best, repair := chooseSlot(states)
	if best == nil {
		return fmt.Errorf("both slots are damaged, so this node's epoch is unknown; re-seed it: %w", errors.Join(rec.Bad...))
	}
	s.mu.state = *best
	envelope, err := encodeState(*best)
	if err != nil {
		return err
	}
	if repair < 0 {
		return s.checkSlotsEqual(envelope, states)
	}
	rec.Behind = len(rec.Bad) == 0
	if err := writeSlot(s.mu.file, repair, envelope); err != nil {
		return fmt.Errorf("repair slot %d of %s: %w", repair, s.path, err)
	}
	return nil
}

// chooseSlot returns the state to use, or nil, and the index of the slot to rewrite, or -1.
func chooseSlot(s [2]*State) (best *State, repair int) {
	switch {
	case s[0] == nil && s[1] == nil:
		return nil, -1
	case s[1] == nil:
		return s[0], 1
	case s[0] == nil:
		return s[1], 0
	case s[0].Generation > s[1].Generation:
		return s[0], 1
	case s[0].Generation < s[1].Generation:
		return s[1], 0
	}
	return s[0], -1
}

// checkSlotsEqual rejects two different states with the same generation, which Write never
// produces.
func (s *StateFile) checkSlotsEqual(envelope []byte, states [2]*State) error {
	second, err := encodeState(*states[1])
	if err != nil {
		return err
	}
	if !bytes.Equal(envelope, second) {
		return &CorruptError{File: s.path, Offset: slotBytes, Reason: fmt.Sprintf("two states of generation %d", states[0].Generation)}
	}
	return nil
}

// createStateFile writes a temporary file and renames it, so a crash leaves either no file or a
// valid one.
func createStateFile(o StateFileOptions, path string) error {
	envelope, err := encodeState(State{Generation: 1})
	if err != nil {
		return err
	}
	tmp := path + ".tmp"
	f, err := o.FS.Create(tmp, vfs.WriteCategoryUnspecified)
	if err != nil {
		return err
	}
	b := make([]byte, 2*slotBytes)
	copy(b, envelope)
	copy(b[slotBytes:], envelope)
	_, err = f.Write(b)
	if err == nil {
		err = f.Sync()
	}
	if err = errors.Join(err, f.Close()); err != nil {
		return err
	}
	if err := o.FS.Rename(tmp, path); err != nil {
		return err
	}
	return durable.SyncDir(o.FS, o.Dir)
}
