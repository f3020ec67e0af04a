package layout

import (
	"fmt"
	"iter"

	"repld/wal"
)

// EffectKind is the kind of an Effect.
type EffectKind uint8

const (
	// OpSet writes a row.
	OpSet EffectKind = iota + 1
	// OpDelete removes a row.
	OpDelete
	// OpClear removes every key of a database (FLUSHDB), or of all (FLUSHALL).
	OpClear
	// OpSweep removes the rows of a collection that no key holds any more.
	OpSweep
	// OpSwap exchanges the contents of two databases (SWAPDB).
	OpSwap
	// OpRemoveRange removes Count consecutive elements of a collection. The record does not say
	// which, and they can include elements that it writes.
	OpRemoveRange
)

// String returns the name that dumps use.
func (o EffectKind) String() string {
	switch o {
	case OpSet:
		return "set"
	case OpDelete:
		return "del"
	case OpClear:
		return "clear"
	case OpSweep:
		return "sweep"
	case OpSwap:
		return "swap"
	case OpRemoveRange:
		return "remove-range"
	}
	return fmt.Sprintf("op-%d", uint8(o))
}

// Effect is one operation of a record, decoded for readers of the log. Its slices alias the
// payload.
type Effect struct {
	Op       EffectKind
	Row      RowClass
	Database int // the key's database, or the cleared one (NoDatabase for all)
	Other    int // the second database of an OpSwap
	// Key is the user key for RowKey, RowExpiry and RowCollection (nil if the record does not name
	// it), or the write ID for RowResult and RowResultExpiry.
	Key  []byte
	Type Type // for an OpSet of a RowKey
	// Value is set for an OpSet of a RowKey or RowCollection. For the OpDelete of a long member,
	// it is the start of the deleted value, up to the end of the member.
	Value    []byte
	ExpireAt int64  // Unix milliseconds, for a RowExpiry or an OpSet of a RowKey; 0 means never
	Count    int64  // number of keys after the record (RowSystem), or of removed elements
	ID       ID     // collection ID (RowCollection, RowGarbage, RowKey with rows)
	Name     []byte // row name (RowCollection)
	Section  byte   // for a RowScript
	Loss     Loss   // for a RowKey
	// Conversion is true in a record that changes nothing that clients can see.
	Conversion bool
}

// IsTake reports whether the effect removes a key whose last data a client has taken, or one that
// has existed only within the record.
func (e Effect) IsTake() bool { return e.Op == OpDelete && e.Row == RowKey && e.Loss == 0 }

// WalkEffects calls fn for each operation of r, in order, until fn returns an error. For a
// malformed payload it returns ErrBadEffects without calling fn. It skips record kinds without
// effects, and keys that no longer belong to a database.
func WalkEffects(r wal.Record, fn func(Effect) error) error {
	if !r.Kind.Effects() {
		return nil
	}
	p, err := Parse(r.Kind, r.Payload)
	if err != nil {
		return err
	}
	names, databases := p.collectionKeys()
	for _, m := range append(p.databaseEffects(), p.removalEffects(names)...) {
		if err := fn(m); err != nil {
			return err
		}
	}
	rest, conversion := p.Ops, p.isConversion()
	members, losses := p.deletedMembers(), p.losses()
	for range p.N {
		var op Operation
		if op, rest, err = NextOperation(rest); err != nil {
			return err
		}
		e, err := op.effect()
		if err != nil {
			return err
		}
		e.Conversion = conversion
		if s, ok := op.Keyspace(); ok {
			e.Database = databases[s]
		}
		if e.Row == RowKey && e.Op != OpClear {
			e.Loss = losses.of(e.Database, e.Key)
		}
		if e.Row == RowCollection {
			e.Key, e.Database = names[e.ID].key, names[e.ID].db
			if e.Op == OpDelete {
				e.Value = members[string(op.Key)]
			}
		}
		switch {
		case e.Op == OpClear && string(op.Key) != clearFrom: // a further range of the same FLUSHALL
			continue
		case e.Op != OpClear && e.Database == NoDatabase, e.Row == RowSystem, string(op.Key) == VersionRow, e.Section == SectionRemoved:
			continue
		}
		if err := fn(e); err != nil {
			return err
		}
	}
	if !p.HasCount {
		return nil
	}
	return fn(Effect{Op: OpSet, Row: RowSystem, Count: p.Count})
}

// collectionKey is the key that owns a collection.
type collectionKey struct {
	db  int
	key []byte
}

// collectionKeys returns the key of each collection that the record changes, and the database of
// each keyspace. It takes them from the record's notes and meta rows.
func (p *parsedEffects) collectionKeys() (names map[ID]collectionKey, databases [Keyspaces]int) {
	for s := range databases {
		databases[s] = databaseOf(byte(s))
	}
	if !p.FormatV2 {
		return nil, databases
	}
	names = map[ID]collectionKey{}
	for note := range p.eachAnnotation() {
		switch {
		case note[0] == NoteKey && len(note) > 2:
			if id, key, ok := SplitID(note[2:]); ok {
				names[id] = collectionKey{databaseOf(note[1]), key}
			}
		case note[0] == NoteKeyspace && len(note) == 3 && note[1] < Keyspaces:
			databases[note[1]] = databaseOf(note[2])
		}
	}
	for rest := p.Ops; len(rest) > 0; {
		op, after, _ := NextOperation(rest) // validated by Parse
		if s, ok := op.Keyspace(); ok && op.Kind == KindSet && len(op.Value) > 0 {
			if e, err := DecodeMeta(op.Value); err == nil && e.Rows != 0 {
				_, key := SplitKeyRow(op.Key)
				names[e.Rows] = collectionKey{databases[s], key}
			}
		}
		rest = after
	}
	return names, databases
}

// databaseOf decodes a database number from a note.
func databaseOf(b byte) int {
	if b >= Databases {
		return NoDatabase
	}
	return int(b)
}

func (p *parsedEffects) eachAnnotation() iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		for rest := p.notes; len(rest) > 0; {
			note, after, _ := nextString(rest[1:]) // validated by Parse
			if !yield(note) {
				return
			}
			rest = after
		}
	}
}

// databaseEffects returns the record's swaps and flushes of databases, except FLUSHALL.
func (p *parsedEffects) databaseEffects() (list []Effect) {
	for note := range p.eachAnnotation() {
		if len(note) != 3 {
			continue
		}
		switch note[0] {
		case NoteEmptied:
			list = append(list, Effect{Op: OpClear, Row: RowKey, Database: databaseOf(note[1])})
		case NoteSwapped:
			list = append(list, Effect{Op: OpSwap, Row: RowKey, Database: databaseOf(note[1]), Other: databaseOf(note[2])})
		}
	}
	return list
}

// Keyspace returns the keyspace of an operation on a meta row or on a key's index row. ok is false
// for other operations.
func (op Operation) Keyspace() (s KeyspaceID, ok bool) {
	if op.Kind == KindRangeDelete {
		return 0, false
	}
	switch RowClass(op.Key[0]) {
	case RowKey, RowExpiry:
		return 0, true
	case RowOtherKey:
		return KeyspaceID(op.Key[1]), true
	case RowOtherExpiry, RowFieldExpiry:
		return KeyspaceID(op.Key[ExpiryHead]), true
	default:
		return 0, false
	}
}

// effect decodes an operation that Parse has validated.
func (op Operation) effect() (Effect, error) {
	e := Effect{Op: OpSet, Row: RowClass(op.Key[0])}
	switch {
	case op.Kind == KindRangeDelete && isCollectionRange(op.Key, op.Value):
		e.ID, _, _ = SplitRowKey(op.Key)
		e.Op, e.Row = OpSweep, RowGarbage
		return e, nil
	case op.Kind == KindRangeDelete:
		return Effect{Op: OpClear, Row: RowKey, Database: NoDatabase}, nil
	case op.Kind == KindDelete:
		e.Op = OpDelete
	}
	switch e.Row {
	case RowSystem:
		return e, nil
	case RowOtherExpiry:
		e.Row = RowExpiry
		e.ExpireAt, e.Key = SplitExpiryRow(op.Key)
		e.Key = e.Key[1:]
		return e, nil
	case RowFieldExpiry:
		e.ExpireAt, e.Key = SplitExpiryRow(op.Key)
		e.Key = e.Key[1:]
		return e, nil
	case RowExpiry, RowResultExpiry:
		e.ExpireAt, e.Key = SplitExpiryRow(op.Key)
		return e, nil
	case RowCollection:
		e.ID, e.Name, _ = SplitRowKey(op.Key)
		e.Value = op.Value
		return e, nil
	case RowGarbage:
		e.ID, _, _ = SplitID(op.Key[RowHead:])
		return e, nil
	case RowScript:
		e.Section, e.Name, e.Value = op.Key[1], op.Key[2:], ScriptSource(op.Value)
		if op.isUser() {
			e.Value = nil // no reader of the log may show password hashes
		}
		return e, nil
	}
	e.Key = op.Key[1:]
	if e.Row == RowOtherKey {
		e.Row, e.Key = RowKey, op.Key[2:]
	}
	if e.Op == OpDelete {
		return e, nil
	}
	if e.Row == RowResult {
		r, err := DecodeResult(op.Value)
		e.Value, e.ExpireAt = r.Reply, r.ExpireAt
		return e, err
	}
	m, err := DecodeMeta(op.Value)
	e.Type, e.Value, e.ExpireAt, e.ID = m.Type, m.Value, m.ExpireAt, m.Rows
	return e, err
}
