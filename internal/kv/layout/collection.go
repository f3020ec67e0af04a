package layout

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"math/bits"
)

// ID names the rows of one collection. IDs come from one counter of the state, so none is used twice: whatever refers to one that is gone finds nothing.
type ID uint64

// Append appends the id as it stands in rows: its length in bytes, then these, the first not 0. So ids sort as numbers, and mostly take 3 to 5 bytes.
func (id ID) Append(b []byte) []byte {
	n := (bits.Len64(uint64(id)) + 7) / 8
	b = append(b, byte(n))
	for i := n - 1; i >= 0; i-- {
		b = append(b, byte(id>>(8*i)))
	}
	return b
}

// SplitID is the inverse of Append; ok is false for what that does not write.
func SplitID(b []byte) (id ID, rest []byte, ok bool) {
	if len(b) == 0 {
		return 0, nil, false
	}
	n := int(b[0])
	if n == 0 || n > 8 || len(b) <= n || b[1] == 0 {
		return 0, nil, false
	}
	for _, c := range b[1 : 1+n] {
		id = id<<8 | ID(c)
	}
	return id, b[1+n:], true
}

// RowHead is how many bytes of a collection's rows stand before the id: the class, and the space, of which there is one.
const RowHead = 2

// AppendRow appends the Pebble key of a collection's row.
func AppendRow(b []byte, id ID, name []byte) []byte {
	b = append(b, byte(RowCollection), 0)
	b = id.Append(b)
	return append(b, name...)
}

func SplitRow(row []byte) (id ID, name []byte, ok bool) {
	if len(row) < RowHead || row[1] != 0 {
		return 0, nil, false
	}
	return SplitID(row[RowHead:])
}

// AppendGarbage appends the Pebble key of the row that says that a collection has no key any more.
func AppendGarbage(b []byte, id ID) []byte { return id.Append(append(b, byte(RowGarbage), 0)) }

// The first byte of a row's name says what it is, so that it can be read without its meta row. What each holds is package collection's, but for the first two.
const (
	// NameOwner is the row that holds the key of the collection.
	NameOwner = 0x00
	// NameStream is that of a consumer group: it holds the stream's id.
	NameStream = 0x01
	// NameField … are elements and what finds them.
	NameField     = 0x10
	NameExpiry    = 0x11
	NameMember    = 0x20
	NameScore     = 0x30
	NameRank      = 0x31
	NameElement   = 0x40
	NameEntry     = 0x50
	NameGroup     = 0x51
	NameConsumer  = 0x52
	NamePending   = 0x53
	NameDelivered = 0x54
	NameChunk     = 0x60
)

// OfStream reports whether a row, by its name, belongs to a stream or to one of its consumer groups.
func OfStream(name []byte) bool {
	return name[0] == NameStream || name[0] >= NameEntry && name[0] <= NameDelivered
}

// FieldHead is how many bytes of a field's row stand before the field: the kind, and a hash.
const FieldHead = 1 + 4

// Flags of a collection's meta row, its first byte.
const (
	// FlagRows: the elements are rows of their own, and the collection's id follows.
	FlagRows = 1
	// FlagTimes: fields of the hash expire. Whoever changes what rows of a collection hold adds a flag: a program that does not know it refuses the record by name.
	FlagTimes = 2
	// FlagLarge: Redis would have taken its encoding for large collections, and would not go back.
	FlagLarge = 4
	// FlagIntegers: all members so far are integers.
	FlagIntegers = 8

	knownFlags = FlagRows | FlagTimes | FlagLarge | FlagIntegers
)

// WithID is a collection's meta row that names other rows.
func WithID(body []byte, id ID) []byte {
	_, rest, _ := SplitID(body[1:])
	return append(id.Append([]byte{body[0]}), rest...)
}

// checkRow accepts the rows that collections have.
func (op Operation) checkRow() error {
	if len(op.Key) > 1 && op.Key[1] != 0 {
		return fmt.Errorf("%w: %w: database %d", ErrBadEffects, ErrVersion, op.Key[1])
	}
	id, name, ok := SplitRow(op.Key)
	if !ok || id == 0 || len(name) == 0 {
		return badEffects("bad row of a collection")
	}
	if len(name) > 1+8+4+MaxKeyBytes {
		return badEffects("row of a collection is too long")
	}
	switch name[0] {
	case NameOwner, NameStream, NameField, NameExpiry, NameMember, NameScore, NameRank, NameElement, NameEntry, NameGroup, NameConsumer, NamePending, NameDelivered, NameChunk:
		return nil
	}
	return fmt.Errorf("%w: %w: row %02x of a collection", ErrBadEffects, ErrVersion, name[0])
}

func (op Operation) checkGarbage() error {
	if len(op.Key) < RowHead || op.Key[1] != 0 || len(op.Value) > 0 {
		return badEffects("bad garbage row")
	}
	if _, rest, ok := SplitID(op.Key[RowHead:]); !ok || len(rest) > 0 {
		return badEffects("bad garbage row")
	}
	return nil
}

// isCollection reports whether a range is that of all rows of one collection.
func isCollection(from, to []byte) bool {
	id, name, ok := SplitRow(from)
	return ok && len(name) == 0 && from[0] == byte(RowCollection) && bytes.Equal(to, AppendRow(nil, id+1, nil))
}

// NextIDRow holds the id that the next collection gets.
const NextIDRow = "\x00i"

func DecodeNextID(b []byte) (ID, error) {
	if len(b) != 8 {
		return 0, fmt.Errorf("next id: %w: % x", ErrCorrupt, b)
	}
	return ID(binary.BigEndian.Uint64(b)), nil
}

// IsElement reports whether a row, by its name, is one of those that the meta row counts.
func IsElement(name []byte) bool {
	switch name[0] {
	case NameField, NameMember, NameScore, NameElement, NameEntry, NameChunk:
		return true
	}
	return false
}

// SplitCount returns the number of elements in a meta row that Entry.ReadBody accepts, and what
// follows it: the packed elements or the bounds.
func SplitCount(body []byte) (n uint64, rest []byte) {
	rest = body[1:]
	if body[0]&FlagRows != 0 {
		_, rest, _ = SplitID(rest)
	}
	n, size := binary.Uvarint(rest)
	return n, rest[max(size, 0):]
}
