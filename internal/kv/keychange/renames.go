package keychange

import (
	"slices"

	"repld/internal/kv/layout"
	"repld/wal"
)

// Renames follows values that leave a set of keys, to tell when one is deleted under another name.
// Applications delete a large value in that way: RENAME to a new name, and then UNLINK. The zero
// value is ready to use.
type Renames struct {
	former map[Name][]FormerName // by present name
}

// FormerName is a key of the set that had a value before the record Until.
type FormerName struct {
	Name
	Until wal.LSN
}

// Add takes the next record, which must be decoded with its origin. It returns the former names of
// the values that the record deletes. A record with several moves counts each source for each
// target.
func (r *Renames) Add(lsn wal.LSN, changes Record, isInSet func(Name) bool) (deleted []FormerName) {
	var moving []FormerName
	for _, k := range changes.Keys {
		isMoved := k.Source && k.Deleted
		if k.Loss&layout.LostValue != 0 && !k.Expired && !k.Evicted {
			deleted = append(deleted, r.former[k.Name]...)
		} else if isMoved {
			moving = append(moving, r.former[k.Name]...)
		}
		if k.Deleted || k.Loss&layout.LostValue != 0 {
			delete(r.former, k.Name)
		}
		if isMoved && k.Taken && isInSet(k.Name) {
			moving = append(moving, FormerName{k.Name, lsn})
		}
	}
	for _, k := range changes.Keys {
		if moving == nil || k.Deleted || isInSet(k.Name) || !(k.Assigned || k.HasFullValue()) {
			continue
		}
		if r.former == nil {
			r.former = map[Name][]FormerName{}
		}
		r.former[k.Name] = slices.Clip(moving)
	}
	return deleted
}
