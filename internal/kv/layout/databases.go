package layout

import (
	"encoding/binary"
	"fmt"
	"iter"
	"math/bits"
	"slices"
)

// Databases is how many databases a state has.
//
// Each stands in a space, which is what its rows begin with. Which database has which space is one row: SWAPDB writes that, and no key. So does FLUSHDB of a large database, which gets an empty
// space; the keys in its old one, which nobody can name any more, are removed later (Abandoned).
const Databases = 16

type Space uint8

// Spaces is how many there are: those that databases have, and as many for what is still to be removed.
const Spaces = 2 * Databases

// Salt makes hashes of the same key in several spaces others.
func (s Space) Salt(hash uint64) uint64 { return hash ^ uint64(s)*0x9e3779b97f4a7c15 }

// Places are the spaces of the databases.
type Places [Databases]Space

// OwnPlaces are those that databases have until one is swapped or emptied.
var OwnPlaces = func() (p Places) {
	for n := range p {
		p[n] = Space(n)
	}
	return p
}()

// NoDatabase stands for none in particular: keys that no database has any more are of it, and what concerns all databases.
const NoDatabase = -1

// Database is the one that has a space.
func (p *Places) Database(s Space) int { return slices.Index(p[:], s) }

func DecodePlaces(b []byte) (p Places, err error) {
	seen := [Spaces]bool{}
	if len(b) != len(p) {
		return p, fmt.Errorf("database mapping: %w: % x", ErrCorrupt, b)
	}
	for n, s := range b {
		if s >= Spaces || seen[s] {
			return p, fmt.Errorf("database mapping: %w: % x", ErrCorrupt, b)
		}
		p[n], seen[s] = Space(s), true
	}
	return p, nil
}

func (p *Places) Encode() []byte {
	b := make([]byte, len(p))
	for n, s := range p {
		b[n] = byte(s)
	}
	return b
}

// AppendKeyRow appends the Pebble key of a user key's meta row. In this package a key is known by that: it tells the database as well.
func AppendKeyRow(b []byte, s Space, key []byte) []byte {
	if s == 0 {
		b = append(b, byte(RowKey))
	} else {
		b = append(b, byte(RowOtherKey), byte(s))
	}
	return append(b, key...)
}

// SplitKeyRow is the inverse of appendKeyRow.
func SplitKeyRow(row []byte) (s Space, key []byte) {
	if Row(row[0]) == RowKey {
		return 0, row[1:]
	}
	return Space(row[1]), row[2:]
}

// AppendExpiryRow appends the Pebble key of the expiry index row for a meta row. Spaces other than 0 have one index together.
func AppendExpiryRow(b []byte, expireAt int64, row []byte) []byte {
	index := RowExpiry
	if Row(row[0]) == RowOtherKey {
		index = RowOtherExpiry
	}
	b = append(b, byte(index))
	b = binary.BigEndian.AppendUint64(b, uint64(expireAt))
	return append(b, row[1:]...)
}

// ExpiringRow is the meta row that a row of an expiry index speaks of.
func ExpiringRow(index Row, name []byte) []byte {
	row := RowKey
	if index == RowOtherExpiry {
		row = RowOtherKey
	}
	return append([]byte{byte(row)}, name...)
}

// checkOther accepts the rows of spaces other than 0, of which head bytes stand before the space.
func (op Operation) checkOther(head int, then func(Operation, int) error) error {
	if len(op.Key) <= head || op.Key[head] == 0 || op.Key[head] >= Spaces {
		return badEffects("invalid keyspace ID")
	}
	return then(op, head+1)
}

// CountRowOf is the row that holds the number of keys in a space.
func CountRowOf(s Space) string {
	if s == 0 {
		return CountRow
	}
	return CountRow + string([]byte{byte(s)})
}

// SpaceSet is a set of spaces, a bit for each.
type SpaceSet uint32

func (set SpaceSet) Each() iter.Seq[Space] {
	return func(yield func(Space) bool) {
		for ; set != 0; set &= set - 1 {
			if !yield(Space(bits.TrailingZeros32(uint32(set)))) {
				return
			}
		}
	}
}

// Counted is how many keys a space has.
type Counted struct {
	Space Space
	Keys  int64
}
