package layout

import (
	"bytes"
	"encoding/binary"
	"slices"

	"repld/wal"
)

// This file parses wal.KindEffects2 payloads; see the package documentation. Each row
// appears once, with its final value, so a transaction that changes a small hash three times logs
// it once.

// kindNote marks a note: an annotation for readers of the log, which is not applied to the state.
const kindNote = 0x7e

// The first byte of a note is its type. A database is encoded as one byte, with 0xff for
// NoDatabase.
const (
	// NoteKey names the key of a collection: database · id · key.
	NoteKey = 'k'
	// NoteKeyspace names the database of a keyspace: keyspace · database.
	NoteKeyspace = 'd'
	// NoteSwapped names two swapped databases. NoteEmptied names a flushed database twice.
	NoteSwapped = 's'
	NoteEmptied = 'f'
	// NoteConversion marks a record that changes how values are stored, but not the values.
	NoteConversion = 'c'
	// NoteRemoved names a collection from which the record removes a range: id · uvarint elements.
	NoteRemoved = 'r'
	// NoteMember names the long member of a deleted row: id · row name · uvarint length · member.
	NoteMember = 'l'
)

// clearRanges are the ranges that FLUSHALL deletes: all user data. As in KindEffects, the results
// of idempotent writes are kept.
var clearRanges = [][2]string{{"\x01", "\x04"}, {"\x06", "\x07"}, {"\x10", "\x13"}}

func AppendSystemRowOp(b []byte, row string, value uint64) []byte {
	b = append(b, KindSet, byte(len(row)))
	b = append(b, row...)
	b = append(b, 8)
	return binary.BigEndian.AppendUint64(b, value)
}

// Parse validates a payload of either kind in one pass, so that its operations can be committed
// unchanged.
func Parse(kind wal.Kind, payload []byte) (parsedEffects, error) {
	if kind == wal.KindEffects {
		return ParseEffects(payload)
	}
	return parseEffects2(payload)
}

func parseEffects2(payload []byte) (parsedEffects, error) {
	p := parsedEffects{FormatV2: true}
	n, size := binary.Uvarint(payload)
	if size <= 0 || n == 0 || n > uint64(len(payload)) || n > 1<<31 {
		return p, badEffects("bad number of operations")
	}
	rest := payload[size:]
	for n > 0 && len(rest) > 0 && rest[0] == kindNote {
		note, after, ok := nextString(rest[1:])
		if !ok || len(note) == 0 {
			return p, badEffects("annotation is truncated")
		}
		rest = after
		n--
	}
	p.notes = payload[size : len(payload)-len(rest)]
	begin := len(payload) - len(rest)
	end := begin
	var last []byte
	for ; n > 0; n-- {
		op, after, err := NextOperation(rest)
		if err != nil {
			return p, err
		}
		rest = after
		if len(op.Key) > 0 && RowClass(op.Key[0]) == RowSystem && string(op.Key) != MappingRow {
			if err := p.addSystemOp(op); err != nil {
				return p, err
			}
			continue
		}
		switch {
		case p.HasNext || p.HasCount || len(p.OtherCounts) > 0:
			return p, badEffects("data row after the system rows")
		case op.Kind == KindRangeDelete && last != nil:
			return p, badEffects("range deletion after data rows")
		case op.Kind == KindRangeDelete:
			switch {
			case isCollectionRange(op.Key, op.Value):
				id, _, _ := SplitRowKey(op.Key)
				p.Swept = append(p.Swept, id)
			case slices.Contains(clearRanges, [2]string{string(op.Key), string(op.Value)}):
				p.Clears = true
			default:
				return p, badEffects("range deletion covers neither all keys nor one collection")
			}
		default:
			if last != nil && bytes.Compare(last, op.Key) >= 0 {
				return p, badEffects("rows are not in order")
			}
			if err := op.CheckV2(); err != nil {
				return p, err
			}
			if string(op.Key) == MappingRow {
				at, _ := DecodeMapping(op.Value) // validated by CheckV2
				p.Mapping = &at
			}
			if RowClass(op.Key[0]) == RowScript && op.Key[1] == SectionScript {
				p.countScript(op.Kind == KindDelete)
			}
			if string(op.Key) == VersionRow {
				p.Version = op.Value[0]
			}
			if string(op.Key) == ModulesRow {
				p.Modules = new(ModuleSet(ScriptSource(op.Value)))
			}
			p.Users = p.Users || op.isUser()
			last = op.Key
		}
		p.countOp(op)
		end = len(payload) - len(rest)
	}
	if len(rest) > 0 {
		return p, badEffects("bytes after the last operation")
	}
	p.Ops = payload[begin:end]
	return p, nil
}

// addSystemOp records an operation on a system row. Each row may appear once: first the next ID,
// then the key counts in keyspace order.
func (p *parsedEffects) addSystemOp(op Operation) (err error) {
	switch {
	case op.Kind == KindSet && len(op.Key) == len(CountRow)+1 && string(op.Key[:len(CountRow)]) == CountRow:
		s := op.Key[len(CountRow)]
		if s == 0 || s >= Keyspaces || len(p.OtherCounts) > 0 && p.OtherCounts[len(p.OtherCounts)-1].Keyspace >= KeyspaceID(s) {
			return badEffects("key counts are out of order")
		}
		keys, err := DecodeKeyCount(op.Value)
		if err != nil {
			return badEffects("bad number of keys")
		}
		p.OtherCounts = append(p.OtherCounts, KeyCount{KeyspaceID(s), keys})
		return nil
	case len(p.OtherCounts) > 0:
		return badEffects("key counts are out of order")
	case op.Kind == KindSet && string(op.Key) == NextIDRow && !p.HasNext && !p.HasCount:
		p.HasNext = true
		if p.Next, err = DecodeNextID(op.Value); err != nil {
			return badEffects("bad next id")
		}
		return nil
	case p.HasCount:
		return badEffects("duplicate key count")
	}
	p.HasCount = true
	p.Count, err = decodeKeyCountOp(op)
	return err
}

// CheckV2 returns an error unless a Txn could have written op to a KindEffects2 record. The caller
// checks range deletions.
func (op Operation) CheckV2() error {
	if len(op.Key) == 0 {
		return badEffects("empty row")
	}
	switch RowClass(op.Key[0]) {
	case RowSystem: // the database mapping
		if _, err := DecodeMapping(op.Value); err != nil || op.Kind != KindSet {
			return badEffects("invalid database mapping")
		}
		return nil
	case RowOtherKey:
		return op.checkKeyspaceRow(1, Operation.checkKey)
	case RowOtherExpiry:
		return op.checkKeyspaceRow(ExpiryHead, Operation.checkExpiry)
	case RowFieldExpiry:
		return op.checkFieldExpiry()
	case RowCollection:
		return op.checkRow()
	case RowGarbage:
		return op.checkGarbage()
	case RowScript:
		return op.checkScript()
	default:
		return op.Check()
	}
}
