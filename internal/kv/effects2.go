package kv

import (
	"bytes"
	"encoding/binary"
	"slices"

	"repld/wal"
)

// The payload of a wal.KindEffects2 record: see the package's documentation. Each row stands in it once, as the record leaves it: three commands of a transaction on one small hash log it once.

// kindNote marks what is for readers of the log. The state takes no notice.
const kindNote = 0x7e

// Notes, by the letter that each begins with. A database is a byte, ff that of keys that none has any more.
const (
	// noteKey names the key of a collection: database · id · key.
	noteKey = 'k'
	// noteSpace names the database of a space: space · database.
	noteSpace = 'd'
	// noteSwapped and noteEmptied tell of two databases that were swapped, and of one that was emptied, which is then named twice.
	noteSwapped = 's'
	noteEmptied = 'f'
)

// clearRanges are what a FLUSHALL removes: all that users put. Results by id stay, as in KindEffects.
var clearRanges = [][2]string{{"\x01", "\x04"}, {"\x06", "\x07"}, {"\x10", "\x13"}}

// orderedOp is an operation in a payload that is being put in order.
type orderedOp struct {
	key []byte // of the row
	op  []byte // whole
}

// ordered appends to b what the operations of p make as a payload of KindEffects2.
func (p *payload) ordered(b []byte, scratch []orderedOp, notes [][]byte, system func([]byte) ([]byte, int)) ([]byte, []orderedOp) {
	ops, ranges := scratch[:0], [][2]string(nil)
	for rest := p.buf[payloadHead:]; len(rest) > 0; {
		op, after, _ := nextOperation(rest) // our own
		switch {
		case op.kind != kindRangeDelete:
			ops = append(ops, orderedOp{op.key, rest[:len(rest)-len(after)]})
		case string(op.key) == clearFrom: // what was written before it has no effect
			ranges = slices.Clone(clearRanges)
			ops = slices.DeleteFunc(ops, func(o orderedOp) bool {
				c := Row(o.key[0])
				return c != RowSystem && c != RowOnce && c != RowOnceExpiry && c != RowScript
			})
		default:
			ranges = append(ranges, [2]string{string(op.key), string(op.value)})
		}
		rest = after
	}
	slices.SortStableFunc(ops, func(x, y orderedOp) int { return bytes.Compare(x.key, y.key) })
	n := len(notes) + len(ranges)
	for i := range ops {
		if i+1 < len(ops) && bytes.Equal(ops[i].key, ops[i+1].key) {
			ops[i].op = nil // a later one has the row
			continue
		}
		n++
	}
	b = append(b, make([]byte, payloadHead)...)
	for _, note := range notes {
		b = append(b, kindNote)
		b = binary.AppendUvarint(b, uint64(len(note)))
		b = append(b, note...)
	}
	for _, r := range ranges {
		b = append(b, kindRangeDelete)
		for _, end := range r {
			b = binary.AppendUvarint(b, uint64(len(end)))
			b = append(b, end...)
		}
	}
	for _, o := range ops {
		b = append(b, o.op...)
	}
	b, more := system(b)
	start := payloadHead - uvarintLen(uint64(n+more))
	binary.PutUvarint(b[start:], uint64(n+more))
	clear(ops)
	return b[start:], ops
}

func appendSystem(b []byte, row string, value uint64) []byte {
	b = append(b, kindSet, byte(len(row)))
	b = append(b, row...)
	b = append(b, 8)
	return binary.BigEndian.AppendUint64(b, value)
}

// parse checks a payload of either kind in one walk, so that what it lets through can be committed as it is.
func parse(kind wal.Kind, payload []byte) (parsed, error) {
	if kind == wal.KindEffects {
		return parseEffects(payload)
	}
	return parseEffects2(payload)
}

func parseEffects2(payload []byte) (parsed, error) {
	p := parsed{two: true}
	n, size := binary.Uvarint(payload)
	if size <= 0 || n == 0 || n > uint64(len(payload)) || n > 1<<31 {
		return p, badEffects("bad number of operations")
	}
	rest := payload[size:]
	for n > 0 && len(rest) > 0 && rest[0] == kindNote {
		note, after, ok := nextString(rest[1:])
		if !ok || len(note) == 0 {
			return p, badEffects("note is cut off")
		}
		rest = after
		n--
	}
	p.notes = payload[size : len(payload)-len(rest)]
	begin := len(payload) - len(rest)
	end := begin
	var last []byte
	for ; n > 0; n-- {
		op, after, err := nextOperation(rest)
		if err != nil {
			return p, err
		}
		rest = after
		if len(op.key) > 0 && Row(op.key[0]) == RowSystem && string(op.key) != placesRow {
			if err := p.system(op); err != nil {
				return p, err
			}
			continue
		}
		switch {
		case p.nexts || p.counts || len(p.others) > 0:
			return p, badEffects("a row stands behind the system rows")
		case op.kind == kindRangeDelete && last != nil:
			return p, badEffects("a range stands behind rows")
		case op.kind == kindRangeDelete:
			switch {
			case isCollection(op.key, op.value):
				id, _, _ := splitRow(op.key)
				p.swept = append(p.swept, id)
			case slices.Contains(clearRanges, [2]string{string(op.key), string(op.value)}):
				p.clears = true
			default:
				return p, badEffects("range delete of neither everything nor one collection")
			}
		default:
			if last != nil && bytes.Compare(last, op.key) >= 0 {
				return p, badEffects("rows are not in order")
			}
			if err := op.check2(); err != nil {
				return p, err
			}
			if string(op.key) == placesRow {
				at, _ := decodePlaces(op.value) // checked
				p.places = &at
			}
			last = op.key
		}
		p.n++
		end = len(payload) - len(rest)
	}
	if len(rest) > 0 {
		return p, badEffects("bytes after the last operation")
	}
	p.ops = payload[begin:end]
	return p, nil
}

// system takes an operation on a system row, of which there is one each: the next id, then the numbers of keys by their spaces.
func (p *parsed) system(op operation) (err error) {
	switch {
	case op.kind == kindSet && len(op.key) == len(countRow)+1 && string(op.key[:len(countRow)]) == countRow:
		s := op.key[len(countRow)]
		if s == 0 || s >= spaces || len(p.others) > 0 && p.others[len(p.others)-1].space >= space(s) {
			return badEffects("numbers of keys are not in order")
		}
		keys, err := decodeCount(op.value)
		if err != nil {
			return badEffects("bad number of keys")
		}
		p.others = append(p.others, counted{space(s), keys})
		return nil
	case len(p.others) > 0:
		return badEffects("numbers of keys are not in order")
	case op.kind == kindSet && string(op.key) == nextIDRow && !p.nexts && !p.counts:
		p.nexts = true
		if p.next, err = decodeNextID(op.value); err != nil {
			return badEffects("bad next id")
		}
		return nil
	case p.counts:
		return badEffects("two numbers of keys")
	}
	p.counts = true
	p.count, err = checkCount(op)
	return err
}

// check2 accepts what a Txn writes into a record of KindEffects2, ranges excepted.
func (op operation) check2() error {
	if len(op.key) == 0 {
		return badEffects("empty row")
	}
	switch Row(op.key[0]) {
	case RowSystem: // where databases stand
		if _, err := decodePlaces(op.value); err != nil || op.kind != kindSet {
			return badEffects("bad places of databases")
		}
		return nil
	case RowOtherKey:
		return op.checkOther(1, operation.checkKey)
	case RowOtherExpiry:
		return op.checkOther(expiryHead, operation.checkExpiry)
	case RowFieldExpiry:
		return op.checkFieldExpiry()
	case RowCollection:
		return op.checkRow()
	case RowGarbage:
		return op.checkGarbage()
	case RowScript:
		return op.checkScript()
	}
	return op.check()
}
