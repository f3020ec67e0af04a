package layout

import (
	"encoding/binary"
	"fmt"
	"iter"

	"github.com/cockroachdb/pebble/v2"
)

const (
	KindDelete      = byte(pebble.InternalKeyKindDelete)
	KindSet         = byte(pebble.InternalKeyKindSet)
	KindRangeDelete = byte(pebble.InternalKeyKindRangeDelete)
)

// Operation is one decoded operation of a payload; key and value alias it.
type Operation struct {
	Kind       byte
	Key, Value []byte
}

// NextOperation decodes the first operation of b and returns the remaining bytes. It does not
// validate the row.
func NextOperation(b []byte) (op Operation, rest []byte, err error) {
	if len(b) == 0 {
		return op, nil, badEffects("payload ends before its last operation")
	}
	op.Kind = b[0]
	var ok bool
	if op.Key, rest, ok = nextString(b[1:]); !ok {
		return op, nil, badEffects("key is truncated")
	}
	switch op.Kind {
	case KindDelete:
		return op, rest, nil
	case KindSet, KindRangeDelete:
		if op.Value, rest, ok = nextString(rest); !ok {
			return op, nil, badEffects("value is truncated")
		}
		return op, rest, nil
	}
	return op, nil, badEffects("operation of unknown kind")
}

// nextString reads a length (at most 32 bits in at most 5 bytes, as Pebble reads it) and that many
// bytes.
func nextString(b []byte) (s, rest []byte, ok bool) {
	var n uint64
	size := 1
	if len(b) > 0 && b[0] < 0x80 {
		n = uint64(b[0])
	} else if n, size = binary.Uvarint(b); size <= 0 || size > 5 || n > 1<<32-1 {
		return nil, nil, false
	}
	b = b[size:]
	if n > uint64(len(b)) {
		return nil, nil, false
	}
	return b[:n:n], b[n:], true
}

// parsedEffects is a validated payload that is ready to be applied.
type parsedEffects struct {
	Ops      []byte // the encoded operations, without the one that sets the number of keys
	N        uint32 // number of operations in Ops
	Count    int64  // key count of keyspace 0 after the record, if HasCount
	HasCount bool
	Deletes  int64 // number of point deletions
	Clears   bool  // all user data is deleted before the rows are written

	// The following fields are set only for KindEffects2.
	FormatV2    bool
	OtherCounts []KeyCount // key counts of the other keyspaces
	Mapping     *DBMapping // nil if unchanged
	Next        ID         // next collection ID, if HasNext
	HasNext     bool
	notes       []byte // for readers of the log
	Swept       []ID   // collections whose rows were removed as a range

	DroppedScripts, StoredScripts int  // script rows that are deleted and set
	Users                         bool // a user row is set or deleted
	Version                       byte // the value written to VersionRow, or 0

	Modules *ModuleSet // nil if unchanged
}

// ParseEffects validates a KindEffects payload in one pass, so that its operations can be committed
// unchanged.
func ParseEffects(payload []byte) (parsedEffects, error) {
	var p parsedEffects
	n, size := binary.Uvarint(payload)
	if size <= 0 || n == 0 || n > uint64(len(payload)) || n > 1<<31 {
		return p, badEffects("bad number of operations")
	}
	rest := payload[size:]
	for i := uint64(0); i < n; i++ {
		if p.HasCount {
			return p, badEffects("the number of keys is not set by the last operation")
		}
		before := rest
		var op Operation
		var err error
		if op, rest, err = NextOperation(rest); err != nil {
			return p, err
		}
		if len(op.Key) > 0 && RowClass(op.Key[0]) == RowSystem {
			if p.Count, err = decodeKeyCountOp(op); err != nil {
				return p, err
			}
			p.HasCount = true
			p.Ops = payload[size : len(payload)-len(before)]
			continue
		}
		if err := op.Check(); err != nil {
			return p, err
		}
		if RowClass(op.Key[0]) == RowKey && op.Kind == KindSet && Type(op.Value[0]) != TypeString {
			return p, badEffects("collection in a record format that supports only strings")
		}
		p.countOp(op)
		p.Clears = p.Clears || op.Kind == KindRangeDelete
	}
	if len(rest) > 0 {
		return p, badEffects("bytes after the last operation")
	}
	if !p.HasCount {
		p.Ops = payload[size:]
	}
	return p, nil
}

func (p *parsedEffects) countOp(op Operation) {
	if p.N++; op.Kind == KindDelete {
		p.Deletes++
	}
}

// SetKeys returns the keys of the rows that valid operations set.
func SetKeys(ops []byte) iter.Seq[[]byte] { return keysOf(ops, KindSet) }

// DeletedKeys returns the keys of the rows that valid operations delete singly.
func DeletedKeys(ops []byte) iter.Seq[[]byte] { return keysOf(ops, KindDelete) }

func keysOf(ops []byte, kind byte) iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		for rest := ops; len(rest) > 0; {
			var op Operation
			if op, rest, _ = NextOperation(rest); op.Kind == kind && !yield(op.Key) {
				return
			}
		}
	}
}

// decodeKeyCountOp validates and decodes an update of the key count. It rejects any other operation
// on a system row.
func decodeKeyCountOp(op Operation) (int64, error) {
	if op.Kind != KindSet || string(op.Key) != CountRow {
		return 0, badEffects("operation on a system row")
	}
	n, err := DecodeKeyCount(op.Value)
	if err != nil {
		return 0, badEffects("bad number of keys")
	}
	return n, nil
}

// Check returns an error unless a Txn could have written op to a KindEffects record.
func (op Operation) Check() error {
	if op.Kind == KindRangeDelete {
		if string(op.Key) != clearFrom || string(op.Value) != clearTo {
			return badEffects("range deletion does not cover exactly all keys")
		}
		return nil
	}
	if len(op.Key) == 0 {
		return badEffects("empty row")
	}
	switch RowClass(op.Key[0]) {
	case RowKey:
		return op.checkKey(1)
	case RowExpiry:
		return op.checkExpiry(ExpiryHead)
	default:
		if RowClass(op.Key[0]) == RowResult || RowClass(op.Key[0]) == RowResultExpiry {
			return op.CheckResult()
		}
		return fmt.Errorf("%w: %w: row of class %02x", ErrBadEffects, ErrVersion, op.Key[0])
	}
}

// checkKey validates a meta row whose user key starts at offset head.
func (op Operation) checkKey(head int) error {
	if len(op.Key) > head+MaxKeyBytes {
		return badEffects("key is too long")
	}
	if op.Kind == KindSet {
		if _, err := DecodeMeta(op.Value); err != nil {
			return fmt.Errorf("%w: %w", ErrBadEffects, err)
		}
	}
	return nil
}

func (op Operation) checkExpiry(head int) error {
	if len(op.Key) < head || len(op.Key) > head+MaxKeyBytes || op.Key[1]&0x80 != 0 || len(op.Value) > 0 {
		return badEffects("bad expiry row")
	}
	return nil
}

func badEffects(reason string) error { return fmt.Errorf("%w: %s", ErrBadEffects, reason) }
