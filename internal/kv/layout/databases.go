package layout

import (
	"encoding/binary"
	"fmt"
	"iter"
	"math/bits"
	"slices"
)

// Databases is the number of databases in a state.
//
// Each database maps to a keyspace, and a single row stores this mapping. SWAPDB rewrites only that
// row. So does FLUSHDB on a large database, which is assigned an empty keyspace. The unreachable
// keys in the old keyspace are deleted later (Abandoned).
const Databases = 16

// KeyspaceID identifies a keyspace: the prefix under which the keys of one database are stored.
type KeyspaceID uint8

// Keyspaces is the number of keyspaces: one per database, and as many for flushed keys that await
// removal.
const Keyspaces = 2 * Databases

// Salt mixes the keyspace into a hash, so that equal keys in different keyspaces hash differently.
func (s KeyspaceID) Salt(hash uint64) uint64 { return hash ^ uint64(s)*0x9e3779b97f4a7c15 }

// DBMapping maps each database to its keyspace.
type DBMapping [Databases]KeyspaceID

// DefaultMapping is the identity mapping, which applies until a database is swapped or flushed.
var DefaultMapping = func() (p DBMapping) {
	for n := range p {
		p[n] = KeyspaceID(n)
	}
	return p
}()

// NoDatabase is the database of keys in an unmapped keyspace. For an operation on databases, it
// means all of them.
const NoDatabase = -1

// Database returns the database that maps to s, or NoDatabase.
func (p *DBMapping) Database(s KeyspaceID) int { return slices.Index(p[:], s) }

func DecodeMapping(b []byte) (p DBMapping, err error) {
	seen := [Keyspaces]bool{}
	if len(b) != len(p) {
		return p, fmt.Errorf("database mapping: %w: % x", ErrCorrupt, b)
	}
	for n, s := range b {
		if s >= Keyspaces || seen[s] {
			return p, fmt.Errorf("database mapping: %w: % x", ErrCorrupt, b)
		}
		p[n], seen[s] = KeyspaceID(s), true
	}
	return p, nil
}

func (p *DBMapping) Encode() []byte {
	b := make([]byte, len(p))
	for n, s := range p {
		b[n] = byte(s)
	}
	return b
}

// AppendKeyRow appends the Pebble key of a user key's meta row. This package identifies keys in
// that form, because it includes the keyspace.
func AppendKeyRow(b []byte, s KeyspaceID, key []byte) []byte {
	if s == 0 {
		b = append(b, byte(RowKey))
	} else {
		b = append(b, byte(RowOtherKey), byte(s))
	}
	return append(b, key...)
}

// SplitKeyRow is the inverse of AppendKeyRow.
func SplitKeyRow(row []byte) (s KeyspaceID, key []byte) {
	if RowClass(row[0]) == RowKey {
		return 0, row[1:]
	}
	return KeyspaceID(row[1]), row[2:]
}

// AppendExpiryRow appends the Pebble key of the expiry index row for a meta row. All keyspaces
// other than 0 share one index.
func AppendExpiryRow(b []byte, expireAt int64, row []byte) []byte {
	index := RowExpiry
	if RowClass(row[0]) == RowOtherKey {
		index = RowOtherExpiry
	}
	b = append(b, byte(index))
	b = binary.BigEndian.AppendUint64(b, uint64(expireAt))
	return append(b, row[1:]...)
}

// MetaRowForExpiry returns the meta row that an expiry index row refers to.
func MetaRowForExpiry(index RowClass, name []byte) []byte {
	row := RowKey
	if index == RowOtherExpiry {
		row = RowOtherKey
	}
	return append([]byte{byte(row)}, name...)
}

// checkKeyspaceRow validates a row of a keyspace other than 0. head is the offset of the keyspace
// ID in the key.
func (op Operation) checkKeyspaceRow(head int, then func(Operation, int) error) error {
	if len(op.Key) <= head || op.Key[head] == 0 || op.Key[head] >= Keyspaces {
		return badEffects("invalid keyspace ID")
	}
	return then(op, head+1)
}

// CountRowOf returns the row that holds the key count of a keyspace.
func CountRowOf(s KeyspaceID) string {
	if s == 0 {
		return CountRow
	}
	return CountRow + string([]byte{byte(s)})
}

// KeyspaceSet is a bit set of keyspaces.
type KeyspaceSet uint32

func (set KeyspaceSet) Each() iter.Seq[KeyspaceID] {
	return func(yield func(KeyspaceID) bool) {
		for ; set != 0; set &= set - 1 {
			if !yield(KeyspaceID(bits.TrailingZeros32(uint32(set)))) {
				return
			}
		}
	}
}

// KeyCount is the number of keys in a keyspace.
type KeyCount struct {
	Keyspace KeyspaceID
	Keys     int64
}
