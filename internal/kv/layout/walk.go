package layout

import (
	"fmt"
	"iter"

	"repld/wal"
)

// Op is what an effect does to a row.
type Op uint8

const (
	// OpSet writes a row.
	OpSet Op = iota + 1
	// OpDelete removes a row.
	OpDelete
	// OpClear removes every key of a database (FLUSHDB), or of all (FLUSHALL).
	OpClear
	// OpSweep removes the rows of a collection that no key holds any more.
	OpSweep
	// OpSwap has two databases change their keys (SWAPDB).
	OpSwap
)

// String returns the name that dumps use.
func (o Op) String() string {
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
	}
	return fmt.Sprintf("op-%d", uint8(o))
}

// Effect is one operation of a record, decoded for people. Its slices alias the payload.
type Effect struct {
	Op       Op
	Row      Row
	Database int    // that has the key, or is cleared; NoDatabase: all are cleared
	Other    int    // that it is swapped with
	Key      []byte // the user key (RowKey, RowExpiry, RowCollection; nil where the record does not name it), the id (RowOnce, RowOnceExpiry)
	Type     Type   // of a RowKey that is set
	Value    []byte // of a RowKey or RowCollection that is set
	ExpireAt int64  // unix milliseconds: of a RowKey that is set, 0 = never; of a RowExpiry
	Count    int64  // number of keys after the record (RowSystem)
	ID       ID     // of the collection (RowCollection, RowGarbage, RowKey with rows)
	Name     []byte // of the row (RowCollection)
	Section  byte   // of a RowScript
}

// WalkEffects calls fn for each operation of a record whose kind has effects, in order, until fn returns an error. A malformed payload is ErrBadEffects before fn is called at all. Of other
// records there is nothing to tell, nor of keys that no database has any more.
func WalkEffects(r wal.Record, fn func(Effect) error) error {
	if !r.Kind.Effects() {
		return nil
	}
	p, err := Parse(r.Kind, r.Payload)
	if err != nil {
		return err
	}
	names, databases := p.names()
	for _, m := range p.moves() {
		if err := fn(m); err != nil {
			return err
		}
	}
	rest := p.Ops
	for range p.N {
		var op Operation
		if op, rest, err = NextOperation(rest); err != nil {
			return err
		}
		e, err := op.effect()
		if err != nil {
			return err
		}
		if s, ok := op.Space(); ok {
			e.Database = databases[s]
		}
		if e.Row == RowCollection {
			e.Key, e.Database = names[e.ID].key, names[e.ID].db
		}
		switch {
		case e.Op == OpClear && string(op.Key) != clearFrom: // a part of the same
			continue
		case e.Op != OpClear && e.Database == NoDatabase, e.Row == RowSystem:
			continue
		}
		if err := fn(e); err != nil {
			return err
		}
	}
	if !p.Counts {
		return nil
	}
	return fn(Effect{Op: OpSet, Row: RowSystem, Count: p.Count})
}

// named is the key of a collection.
type named struct {
	db  int
	key []byte
}

// names are the keys of the collections whose rows the record changes, and the databases of the spaces: notes tell them, or meta rows.
func (p *parsed) names() (names map[ID]named, databases [Spaces]int) {
	for s := range databases {
		databases[s] = databaseOf(byte(s))
	}
	if !p.Two {
		return nil, databases
	}
	names = map[ID]named{}
	for note := range p.eachNote() {
		switch {
		case note[0] == NoteKey && len(note) > 2:
			if id, key, ok := SplitID(note[2:]); ok {
				names[id] = named{databaseOf(note[1]), key}
			}
		case note[0] == NoteSpace && len(note) == 3 && note[1] < Spaces:
			databases[note[1]] = databaseOf(note[2])
		}
	}
	for rest := p.Ops; len(rest) > 0; {
		op, after, _ := NextOperation(rest) // checked by parse
		if s, ok := op.Space(); ok && op.Kind == KindSet && len(op.Value) > 0 {
			if e, err := DecodeMeta(op.Value); err == nil && e.Rows != 0 {
				_, key := SplitKeyRow(op.Key)
				names[e.Rows] = named{databases[s], key}
			}
		}
		rest = after
	}
	return names, databases
}

// databaseOf reads a database as notes tell it.
func databaseOf(b byte) int {
	if b >= Databases {
		return NoDatabase
	}
	return int(b)
}

func (p *parsed) eachNote() iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		for rest := p.notes; len(rest) > 0; {
			note, after, _ := nextString(rest[1:]) // checked by parse
			if !yield(note) {
				return
			}
			rest = after
		}
	}
}

// moves are what the record does to whole databases, but for clearing all.
func (p *parsed) moves() (list []Effect) {
	for note := range p.eachNote() {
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

// Space is that of an operation on a row of a key.
func (op Operation) Space() (s Space, ok bool) {
	if op.Kind == KindRangeDelete {
		return 0, false
	}
	switch Row(op.Key[0]) {
	case RowKey, RowExpiry:
		return 0, true
	case RowOtherKey:
		return Space(op.Key[1]), true
	case RowOtherExpiry, RowFieldExpiry:
		return Space(op.Key[ExpiryHead]), true
	}
	return 0, false
}

// effect decodes an operation that parse has accepted.
func (op Operation) effect() (Effect, error) {
	e := Effect{Op: OpSet, Row: Row(op.Key[0])}
	switch {
	case op.Kind == KindRangeDelete && isCollection(op.Key, op.Value):
		e.ID, _, _ = SplitRow(op.Key)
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
	case RowExpiry, RowOnceExpiry:
		e.ExpireAt, e.Key = SplitExpiryRow(op.Key)
		return e, nil
	case RowCollection:
		e.ID, e.Name, _ = SplitRow(op.Key)
		e.Value = op.Value
		return e, nil
	case RowGarbage:
		e.ID, _, _ = SplitID(op.Key[RowHead:])
		return e, nil
	case RowScript:
		e.Section, e.Name, e.Value = op.Key[1], op.Key[2:], ScriptSource(op.Value)
		return e, nil
	}
	e.Key = op.Key[1:]
	if e.Row == RowOtherKey {
		e.Row, e.Key = RowKey, op.Key[2:]
	}
	if e.Op == OpDelete {
		return e, nil
	}
	if e.Row == RowOnce {
		r, err := DecodeResult(op.Value)
		e.Value, e.ExpireAt = r.Reply, r.ExpireAt
		return e, err
	}
	m, err := DecodeMeta(op.Value)
	e.Type, e.Value, e.ExpireAt, e.ID = m.Type, m.Value, m.ExpireAt, m.Rows
	return e, err
}
