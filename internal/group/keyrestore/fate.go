package keyrestore

import (
	"repld/internal/kv"
	"repld/internal/kv/layout"
	"repld/wal"
)

// fate is what has happened to a key up to the start of a run. It has only facts, which [account]
// judges. The zero value is a key of the target that no record has changed. The fields are exported
// for [binary.Append].
type fate struct {
	Known   bool // a record since the target has named it
	Absent  bool
	Type    kv.Type // of its last write before the mistake removed it
	Unsaved unsaved
	Matched bool // its last write is a match
	ByRun   bool // its last write is that of a run
	Created bool // it was absent, and then written, before the mistake removed it

	RemovedAt wal.LSN // by the mistake; 0 if that has not removed it
	Late      bool    // its value is not the target's, but that from just before its removal
	// Returned is set if another run has undone the same removal. Clients may have used the key up
	// since, so it must not return again.
	Returned bool

	Losses losses
	// The key had what it has lost from the record WrittenAt until just before LostAt.
	WrittenAt, LostAt wal.LSN
	Grown             bool // written without a loss after LostAt, and before the mistake removed it

	Flushes uint32 // how many flushes of its database are included
}

// unsaved describes the writes that a key has, and that the value which would return lacks.
type unsaved uint8

const (
	noWrites unsaved = iota
	onlyFirstMatch
	goodWrites
)

func (f *fate) isRemoved() bool { return f.RemovedAt != 0 }

// change is what one record does to a key.
type change struct {
	lsn     wal.LSN
	byNode  bool // expiry or eviction
	matches bool // --before, whatever that names
	loss    losses
}

// lose adds what a deletion has cost that the run does not undo.
func (f *fate) lose(c change) {
	loss := c.loss &^ mayBeTaken
	switch {
	case loss == 0:
	case f.LostAt == 0:
		f.Losses |= loss
		f.LostAt = c.lsn
	default:
		f.Losses |= loss | lostAgain
	}
}

// regain forgets the losses if a record of another run makes the key whole again.
func (f *fate) regain(other layout.RestoreSource) {
	isFromBefore := other.Through == 0 && max(f.WrittenAt, 1) <= other.Target && other.Target < f.LostAt
	// A run undoes only one deletion of a key.
	isOnly := f.Losses&(lostAgain|lostElements) == 0 && !other.Undoes(f.RemovedAt)
	if isFromBefore || (other.Undoes(f.LostAt) && isOnly) {
		if isFromBefore && f.LostAt < f.RemovedAt { // the mistake's value is a part of that one
			f.Returned, f.Losses = true, f.Losses&^mayBeTaken
		}
		f.Losses &^= lostInSeries | lostValue | lostElements | lostAgain
		f.LostAt = 0
	}
}

func (f *fate) write(c change) {
	isFirst := f.Unsaved == noWrites && !f.Absent
	f.Created = f.Created || (f.Absent && !f.isRemoved())
	f.Absent = false
	f.Matched = c.matches
	f.Unsaved = goodWrites
	if c.matches && isFirst {
		f.Unsaved = onlyFirstMatch
	}
	f.lose(c)
}

// remove takes the removal of a key, if the mistake is a series of deletions.
func (f *fate) remove(c change) {
	if f.Absent {
		return
	}
	// A value that has returned does so again only if no client can have taken it.
	isWhole := !f.isRemoved() || (f.Returned && c.loss&mayBeTaken == 0)
	if c.loss&lostInSeries != 0 && isWhole {
		f.RemovedAt = c.lsn
		f.Late = f.Late || f.Unsaved != noWrites
		f.Returned = false
		f.Losses |= c.loss &^ lostInSeries
	} else {
		f.lose(c)
		// Without the mistake, those writes and this removal would have met the value that returns.
		if f.isRemoved() && !f.Returned {
			f.Losses |= lostWrites
		}
	}
	f.Absent = true
	f.Unsaved = noWrites
}

// removeWrites is like remove if the mistake is a write, so that all keys come from the target.
func (f *fate) removeWrites(c change) {
	// A wrong EXPIRE is itself no loss.
	if f.Unsaved == goodWrites || (f.Unsaved == onlyFirstMatch && !c.byNode) {
		f.Losses |= lostWrites
		if c.matches || (c.byNode && f.Matched) {
			f.Losses |= lostMatchedWrites
		}
		f.LostAt = c.lsn
	}
	f.Absent = true
	f.Unsaved = noWrites
}
