package layout

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"math/bits"
)

// ID identifies the rows of one collection. IDs come from a single counter and are never reused, so
// a stale reference finds no rows.
type ID uint64

// Append appends the encoded ID: a length byte, then the big-endian value without leading zeros.
// Encoded IDs sort numerically and usually take 3 to 5 bytes.
func (id ID) Append(b []byte) []byte {
	n := (bits.Len64(uint64(id)) + 7) / 8
	b = append(b, byte(n))
	for i := n - 1; i >= 0; i-- {
		b = append(b, byte(id>>(8*i)))
	}
	return b
}

// SplitID is the inverse of Append. ok is false if the encoding is invalid.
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

// RowHead is the length of the key prefix before a collection ID: the class and a zero byte.
const RowHead = 2

// AppendRowKey appends the Pebble key of a collection's row.
func AppendRowKey(b []byte, id ID, name []byte) []byte {
	b = append(b, byte(RowCollection), 0)
	b = id.Append(b)
	return append(b, name...)
}

func SplitRowKey(row []byte) (id ID, name []byte, ok bool) {
	if len(row) < RowHead || row[1] != 0 {
		return 0, nil, false
	}
	return SplitID(row[RowHead:])
}

// AppendGarbageKey appends the Pebble key of the row that marks a collection as garbage.
func AppendGarbageKey(b []byte, id ID) []byte { return id.Append(append(b, byte(RowGarbage), 0)) }

// The first byte of a row's name is its kind, so a row can be decoded without its meta row. Package
// collection defines the contents of all kinds but the first two.
const (
	// NameOwner is the row that holds the key of the collection.
	NameOwner = 0x00
	// NameStream is the owner row of a consumer group. It holds the stream's ID.
	NameStream = 0x01
	// NameCounts is a node of a count index (state version 3).
	NameCounts = 0x08
	// NameRemoved is a range of rows that await their deletion (state version 4).
	NameRemoved = 0x09
	// NameField and the following kinds are elements and their indexes.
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

// MaxUncounted is the number of elements up to which a collection has no NameCounts rows.
const MaxUncounted = 96

// IsStreamRow reports whether the named row belongs to a stream or to one of its consumer groups.
func IsStreamRow(name []byte) bool {
	return name[0] == NameStream || name[0] >= NameEntry && name[0] <= NameDelivered
}

// FieldHead is the length of the prefix before the field in a row name: the kind and a hash.
const FieldHead = 1 + 4

// Flags in the first byte of a collection's meta row. Any change to the format of collection rows
// must add a flag, so that older versions reject the record with ErrVersion.
const (
	// FlagRows means that each element has its own row. The collection's ID follows the flags.
	FlagRows = 1
	// FlagTimes means that the hash has fields with a TTL.
	FlagTimes = 2
	// FlagLarge means that Redis would have switched permanently to its encoding for large
	// collections.
	FlagLarge = 4
	// FlagIntegers means that all members so far have been integers.
	FlagIntegers = 8
	// FlagLongMembers means that fields or members may exceed MaxShortMember (state version 5).
	FlagLongMembers = 0x20
	// FlagRemoved means that the collection may have NameRemoved rows (state version 4).
	FlagRemoved = 0x40
	// FlagSparse marks a large string of state version 3; see Chunking.
	FlagSparse = 0x80

	knownFlags = FlagRows | FlagTimes | FlagLarge | FlagIntegers | FlagLongMembers |
		FlagRemoved | FlagSparse
)

// WithID returns the meta row for a copy of a collection's elements under another ID. The copy has
// no removed ranges.
func WithID(body []byte, id ID) []byte {
	_, rest, _ := SplitID(body[1:])
	return append(id.Append([]byte{body[0] &^ FlagRemoved}), rest...)
}

// checkRow validates an operation on a collection row.
func (op Operation) checkRow() error {
	if len(op.Key) > 1 && op.Key[1] != 0 {
		return fmt.Errorf("%w: %w: database %d", ErrBadEffects, ErrVersion, op.Key[1])
	}
	id, name, ok := SplitRowKey(op.Key)
	if !ok || id == 0 || len(name) == 0 {
		return badEffects("bad row of a collection")
	}
	if len(name) > maxNameBytes {
		return badEffects("row of a collection is too long")
	}
	switch name[0] {
	case NameOwner, NameStream, NameBytes, NameCounts, NameRemoved, NameField, NameExpiry, NameMember, NameScore, NameRank, NameElement, NameEntry, NameGroup, NameConsumer, NamePending, NameDelivered, NameChunk:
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

// isCollectionRange reports whether a range covers exactly the rows of one collection.
func isCollectionRange(from, to []byte) bool {
	id, name, ok := SplitRowKey(from)
	return ok && len(name) == 0 && from[0] == byte(RowCollection) && bytes.Equal(to, AppendRowKey(nil, id+1, nil))
}

// NextIDRow holds the ID for the next collection.
const NextIDRow = "\x00i"

func DecodeNextID(b []byte) (ID, error) {
	if len(b) != 8 {
		return 0, fmt.Errorf("next id: %w: % x", ErrCorrupt, b)
	}
	return ID(binary.BigEndian.Uint64(b)), nil
}

// IsElement reports whether the named row counts toward the element count in the meta row.
func IsElement(name []byte) bool {
	switch name[0] {
	case NameField, NameMember, NameScore, NameElement, NameEntry, NameChunk:
		return true
	}
	return false
}

// SplitElementCount returns the number of elements in a meta row that Entry.ParseCollectionHeader
// accepts, and what follows it: the packed elements or the bounds.
func SplitElementCount(body []byte) (n uint64, rest []byte) {
	rest = body[1:]
	if body[0]&FlagRows != 0 {
		_, rest, _ = SplitID(rest)
	}
	n, size := binary.Uvarint(rest)
	return n, rest[max(size, 0):]
}
