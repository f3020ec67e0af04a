package reshard

import (
	"fmt"
	"slices"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/internal/base/durable"
	"repld/internal/redis/backend"
	"repld/internal/reshard/protocol"
)

// movedFile is the content of the file in which a node of a source keeps the last attached, moved
// or retire message, as JSON. It outlasts a rollback of the state, and closes a lagged standby.
type movedFile struct {
	message *protocol.Request // nil if there is no file, or it is damaged
	damage  error
}

func readMovedFile(files vfs.FS, path string) *movedFile {
	message, err := protocol.ReadStored(files, path)
	return &movedFile{message: message, damage: err}
}

// isReplacedBy reports whether req says more than the file. A delayed message must not open a node.
func (f *movedFile) isReplacedBy(req protocol.Request) bool {
	switch old := f.message; {
	case req.Kind == protocol.KindAttached:
		return f.damage == nil && (old == nil || old.Kind == protocol.KindAttached && old.ID != req.ID)
	case old == nil || old.ID != req.ID:
		return true
	default:
		return old.Kind != protocol.KindRetire && !equal(*old, req)
	}
}

// gate returns the gate of the file, or nil if the file adds nothing to the state's mark.
func (f *movedFile) gate(m protocol.SourceMark) *backend.Gate {
	if f.damage != nil && !hasMoved(m) {
		return unreadableGate(f.damage)
	}
	moved := sourceWithFile(m, f.message, m.Origin)
	if !hasMoved(moved) {
		return nil
	}
	gate := movedGate(moved.To, moved.Phase)
	if sealed := m.Phase == protocol.Sealed && m.ID == moved.ID && m.Attempt == moved.Attempt; !sealed && !hasMoved(m) {
		gate.FeedEnd = "" // a standby that is behind has yet to deliver the last changes
	}
	return gate
}

// storeMovedFile stores a message, unless its reshard has ended here.
func (s *Service) storeMovedFile(req protocol.Request) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	m := s.marks.Load()
	if slices.Contains(m.source.Ended, req.ID) || !s.file.Load().isReplacedBy(req) {
		return nil
	}
	if err := durable.ReplaceFile(s.o.FS, s.o.MovedFile, encode(req)); err != nil {
		return fmt.Errorf("store the state of the reshard: %w", err)
	}
	s.file.Store(&movedFile{message: &req})
	// To publish an open gate here could thaw a seal whose record is in flight.
	if s.file.Load().gate(m.source) != nil {
		s.publishLocked(m)
	}
	return nil
}

// dropEndedFileLocked removes the file of a reshard that has ended. Until then the file has no
// effect, so a removal that fails or is lost in a crash does no harm.
func (s *Service) dropEndedFileLocked(m *marks) {
	if message := s.file.Load().message; message == nil || !slices.Contains(m.source.Ended, message.ID) {
		return
	}
	if err := s.o.FS.Remove(s.o.MovedFile); err != nil {
		s.o.Logger.Warn("failed to remove the file of an ended reshard", "error", err)
	}
	s.file.Store(&movedFile{})
}
