package kv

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

type space uint8

// spaces is how many there are: those that databases have, and as many for what is still to be removed.
const spaces = 2 * Databases

// salt makes hashes of the same key in several spaces others.
func (s space) salt(hash uint64) uint64 { return hash ^ uint64(s)*0x9e3779b97f4a7c15 }

// places are the spaces of the databases.
type places [Databases]space

// ownPlaces are those that databases have until one is swapped or emptied.
var ownPlaces = func() (p places) {
	for n := range p {
		p[n] = space(n)
	}
	return p
}()

// NoDatabase stands for none in particular: keys that no database has any more are of it, and what concerns all databases.
const NoDatabase = -1

// database is the one that has a space.
func (p *places) database(s space) int { return slices.Index(p[:], s) }

func decodePlaces(b []byte) (p places, err error) {
	seen := [spaces]bool{}
	if len(b) != len(p) {
		return p, fmt.Errorf("places of databases: %w: % x", ErrCorrupt, b)
	}
	for n, s := range b {
		if s >= spaces || seen[s] {
			return p, fmt.Errorf("places of databases: %w: % x", ErrCorrupt, b)
		}
		p[n], seen[s] = space(s), true
	}
	return p, nil
}

func (p *places) encode() []byte {
	b := make([]byte, len(p))
	for n, s := range p {
		b[n] = byte(s)
	}
	return b
}

// appendKeyRow appends the Pebble key of a user key's meta row. In this package a key is known by that: it tells the database as well.
func appendKeyRow(b []byte, s space, key []byte) []byte {
	if s == 0 {
		b = append(b, byte(RowKey))
	} else {
		b = append(b, byte(RowOtherKey), byte(s))
	}
	return append(b, key...)
}

// splitKeyRow is the inverse of appendKeyRow.
func splitKeyRow(row []byte) (s space, key []byte) {
	if Row(row[0]) == RowKey {
		return 0, row[1:]
	}
	return space(row[1]), row[2:]
}

// appendExpiryRow appends the Pebble key of the expiry index row for a meta row. Spaces other than 0 have one index together.
func appendExpiryRow(b []byte, expireAt int64, row []byte) []byte {
	index := RowExpiry
	if Row(row[0]) == RowOtherKey {
		index = RowOtherExpiry
	}
	b = append(b, byte(index))
	b = binary.BigEndian.AppendUint64(b, uint64(expireAt))
	return append(b, row[1:]...)
}

// expiringRow is the meta row that a row of an expiry index speaks of.
func expiringRow(index Row, name []byte) []byte {
	row := RowKey
	if index == RowOtherExpiry {
		row = RowOtherKey
	}
	return append([]byte{byte(row)}, name...)
}

// checkOther accepts the rows of spaces other than 0, of which head bytes stand before the space.
func (op operation) checkOther(head int, then func(operation, int) error) error {
	if len(op.key) <= head || op.key[head] == 0 || op.key[head] >= spaces {
		return badEffects("bad space of a key")
	}
	return then(op, head+1)
}

// countRowOf is the row that holds the number of keys in a space.
func countRowOf(s space) string {
	if s == 0 {
		return countRow
	}
	return countRow + string([]byte{byte(s)})
}

// spaceSet is a set of spaces, a bit for each.
type spaceSet uint32

func (set spaceSet) each() iter.Seq[space] {
	return func(yield func(space) bool) {
		for ; set != 0; set &= set - 1 {
			if !yield(space(bits.TrailingZeros32(uint32(set)))) {
				return
			}
		}
	}
}

// counts are the numbers of keys in all spaces.
func (s *Store) counts() (keys [spaces]int64) {
	for i := range keys {
		keys[i] = s.keys[i].Load()
	}
	return keys
}

// placesNow says where databases stand. While that changes it waits for the commit that does it.
func (s *Store) placesNow() (*places, error) {
	for {
		if p := s.places.Load(); p != nil {
			return p, nil
		}
		if err := s.lockApply(); err != nil {
			return nil, err
		}
		s.apply.Unlock()
	}
}

// counted is how many keys a space has.
type counted struct {
	space space
	keys  int64
}
