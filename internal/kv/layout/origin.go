package layout

import (
	"encoding/binary"
	"slices"

	"repld/wal"
)

// These notes say why a record has its effects, which salvage cannot tell from the rows. They
// change no effect, may repeat, and have no order. A database is the one that the command selected,
// before any later SWAPDB of the record. Readers ignore bytes after the last field of fixed size.
//
// The absence of a note means something only from state version 4 on. Another note that salvage
// relies on needs another state version.
const (
	// NoteExpiry marks a record that removes expired or unreferenced data.
	NoteExpiry = 'x'
	// NoteEviction marks a record that evicts keys.
	NoteEviction = 'e'
	// NoteComputed marks a record with a string that depends on what its key held before, or on its
	// absence, as after APPEND, SETBIT or SET NX.
	NoteComputed = 'p'
	// NoteFlushed names a database that FLUSHDB has emptied by one deletion per key: database.
	NoteFlushed = 'F'
	// NoteSource names a key whose value, or one of its elements, moves to another key of the
	// record: database · key.
	NoteSource = 'm'
	// NoteRestored marks a record of restore --keys, from release 0.9.0 on: [RestoreSource], as two
	// numbers of 8 bytes.
	NoteRestored = 'R'
	// NoteRaised has the state version that the record raises, if that is 4 or more: one byte.
	// Releases up to 0.9.0 do not write it.
	NoteRaised = 'V'
)

// FlagValue is the number that applications also write as a constant. An increment that results in
// it has a [NoteComputed], except in releases up to 0.7.0.
const FlagValue = "1"

// Origin is what a record says about the cause of its effects. Its slices alias the payload.
type Origin struct {
	Expiry, Eviction, Computed bool // the record has the note of that name

	Flushed []int       // see NoteFlushed
	Sources []SourceKey // see NoteSource
	// Taken are the keys that a [NoteLoss] names with [LostToClient].
	Taken []SourceKey
	// Restored is zero unless the record has a NoteRestored.
	Restored RestoreSource
	// Emptied are the databases whose key count the record sets to 0.
	Emptied []int
	// Version is the state version that the record raises the state to, or 0. FormerVersion is 0
	// unless it also has a NoteRaised.
	Version, FormerVersion int
}

// CauseOf returns "expiry", "eviction" or "flush" for a deletion of the record that no client has
// asked for by its key, and otherwise "".
func (o Origin) CauseOf(e Effect) string {
	switch {
	case e.Op != OpDelete || (e.Row != RowKey && e.Row != RowCollection):
	case o.Expiry:
		return "expiry"
	case o.Eviction:
		return "eviction"
	case slices.Contains(o.Flushed, e.Database):
		return "flush"
	}
	return ""
}

// SourceKey is the key of a NoteSource or a NoteLoss.
type SourceKey struct {
	Database int
	Key      []byte
}

// RestoreSource says from where a restore takes its keys. Target is its recovery target, and
// Through the last record of the deletion that it undoes, or 0.
type RestoreSource struct{ Target, Through wal.LSN }

const restoredNoteBytes = 1 + 8 + 8

// Note returns the [NoteRestored] of s.
func (s RestoreSource) Note() []byte {
	note := binary.BigEndian.AppendUint64([]byte{NoteRestored}, uint64(s.Target))
	return binary.BigEndian.AppendUint64(note, uint64(s.Through))
}

// Undoes reports whether the record lsn is part of the deletion.
func (s RestoreSource) Undoes(lsn wal.LSN) bool { return s.Target < lsn && lsn <= s.Through }

// ReadOrigin returns the origin of a record, which is zero for one without effects.
func ReadOrigin(r wal.Record) (o Origin, err error) {
	if !r.Kind.Effects() {
		return o, nil
	}
	p, err := Parse(r.Kind, r.Payload)
	if err != nil {
		return o, err
	}
	for note := range p.eachAnnotation() {
		if (note[0] == NoteFlushed || note[0] == NoteSource) && (len(note) < 2 || note[1] >= Databases) {
			return Origin{}, badEffects("origin note without a database")
		}
		switch note[0] {
		case NoteExpiry:
			o.Expiry = true
		case NoteEviction:
			o.Eviction = true
		case NoteComputed:
			o.Computed = true
		case NoteFlushed:
			o.Flushed = append(o.Flushed, int(note[1]))
		case NoteSource:
			o.Sources = append(o.Sources, SourceKey{int(note[1]), note[2:]})
		case NoteLoss:
			if len(note) > 2 && Loss(note[1])&LostToClient != 0 {
				o.Taken = append(o.Taken, SourceKey{int(note[2]), note[3:]})
			}
		case NoteRaised:
			if len(note) > 1 {
				o.FormerVersion = int(note[1])
			}
		case NoteRestored:
			if len(note) < restoredNoteBytes {
				return Origin{}, badEffects("note of a restore is truncated")
			}
			o.Restored.Target = wal.LSN(binary.BigEndian.Uint64(note[1:]))
			o.Restored.Through = wal.LSN(binary.BigEndian.Uint64(note[9:]))
		}
	}
	counts := p.OtherCounts
	if p.HasCount {
		counts = append(counts, KeyCount{Keys: p.Count})
	}
	for _, c := range counts {
		if c.Keys != 0 {
			continue
		}
		if _, databases := p.collectionKeys(); databases[c.Keyspace] != NoDatabase {
			o.Emptied = append(o.Emptied, databases[c.Keyspace])
		}
	}
	o.Version = int(p.Version)
	return o, nil
}
