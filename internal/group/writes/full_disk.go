package writes

import (
	"sync/atomic"

	"repld/internal/base/writelimit"
	"repld/internal/kv"
	"repld/internal/redis/backend"
)

// diskState decides which records are written while the disk is nearly full.
type diskState struct {
	full atomic.Pointer[backend.Error] // the error for a record; nil while there is disk space
	room atomic.Int64                  // what is left of DiskRoom.Bytes
	kept atomic.Int64                  // DiskRoom.KeptForDeletions
}

// DiskRoom is the space that records may use on a full disk, if they free space.
type DiskRoom struct {
	Bytes int64
	// KeptForDeletions is the part of Bytes that is only for [kv.DeletesOnly]. A pop can write far
	// more than it frees, and must not take the space that the deletion of its key needs.
	KeptForDeletions int64
}

// SetDiskFull rejects records with why because the disk is nearly full. A nil error accepts them
// again.
func (s *Sequencer) SetDiskFull(why *backend.Error) { s.disk.full.Store(why) }

// DiskFull reports whether records are rejected for lack of disk space.
func (s *Sequencer) DiskFull() bool { return s.disk.full.Load() != nil }

// SetDiskRoom replaces the space that records may use until the next call, while the disk is full.
func (s *Sequencer) SetDiskRoom(r DiskRoom) {
	s.disk.kept.Store(r.KeptForDeletions)
	s.disk.room.Store(r.Bytes)
}

// admit returns an error if the disk is full, unless the record frees space and fits into the room.
// size is the length of its effects.
func (d *diskState) admit(t *kv.Txn, size int) error {
	full := d.full.Load()
	if full == nil {
		return nil
	}
	effect, err := t.SpaceEffect()
	if err != nil {
		return err
	}
	room := d.room.Load()
	if effect == kv.Shrinks {
		room -= d.kept.Load()
	}
	cost := 2 * int64(size) // the log and the state each get a copy
	if effect == kv.FreesNothing || cost > room {
		return writelimit.DiskSpace.Mark(full)
	}
	d.room.Add(-cost)
	return nil
}
