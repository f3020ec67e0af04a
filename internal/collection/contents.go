package collection

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"math"
	"slices"

	"repld/internal/kv"
	"repld/internal/kv/layout"
)

// The types of this file store a whole collection. Their constructors sort, and need no Txn. Store
// then writes the rows in their order and looks none up, which keeps the time under the sequencer
// lock short.

// hashedMember is the hash of a member, and its index in a list.
type hashedMember struct{ hash, index uint32 }

// rowOrder returns n members in the order of their element rows. It returns nil if they must be
// added one by one, because they may stay packed or one is long.
func rowOrder(n int, member func(i uint32) []byte) []hashedMember {
	if n <= maxPackedElements {
		return nil
	}
	order := make([]hashedMember, n)
	for i := range uint32(n) {
		if isLong(member(i)) {
			return nil
		}
		order[i] = hashedMember{layout.MemberHash(member(i)), i}
	}
	slices.SortFunc(order, func(a, b hashedMember) int {
		if a.hash != b.hash {
			return cmp.Compare(a.hash, b.hash)
		}
		return bytes.Compare(member(a.index), member(b.index))
	})
	return order
}

// SetContents is the members of a set that is not stored yet.
type SetContents struct {
	members [][]byte
	order   []hashedMember
}

// NewSetContents keeps members, which must be distinct.
func NewSetContents(members [][]byte) SetContents {
	return SetContents{members, rowOrder(len(members), func(i uint32) []byte { return members[i] })}
}

// Len returns the number of members.
func (c SetContents) Len() int { return len(c.members) }

// Store replaces the value of key. Without members, it deletes the key.
func (c SetContents) Store(t *kv.Txn, key []byte) error {
	var s Set
	_, err := t.Delete(key)
	if err := cmp.Or(err, t.ReserveRows(c.Len()), s.Open(t, key, kv.Entry{}, false)); err != nil {
		return err
	}
	if c.order != nil {
		return c.storeInOrder(&s)
	}
	for _, m := range c.members {
		if _, err := s.Add(m); err != nil {
			return err
		}
	}
	return s.Save()
}

func (c SetContents) storeInOrder(s *Set) error {
	if err := s.unpack(); err != nil {
		return err
	}
	for _, at := range c.order {
		m := c.members[at.index]
		s.trackEncoding(m)
		s.n++
		if err := s.setRow(s.memberRowName(layout.NameMember, m), nil); err != nil {
			return err
		}
	}
	return s.Save()
}

// ZSetContents is the elements of a sorted set that is not stored yet.
type ZSetContents struct {
	elements []ScoredMember // by rank
	order    []hashedMember
}

// NewZSetContents sorts and keeps elements, whose members must be distinct.
func NewZSetContents(elements []ScoredMember) ZSetContents {
	slices.SortFunc(elements, ScoredMember.Compare)
	return ZSetContents{elements, rowOrder(len(elements), func(i uint32) []byte { return elements[i].Member })}
}

// Len returns the number of elements.
func (c ZSetContents) Len() int { return len(c.elements) }

// Store replaces the value of key. Without elements, it deletes the key.
func (c ZSetContents) Store(t *kv.Txn, key []byte) error {
	var z ZSet
	_, err := t.Delete(key)
	if err := cmp.Or(err, t.ReserveRows(RowsPerMember*c.Len()), z.Open(t, key, kv.Entry{}, false)); err != nil {
		return err
	}
	if c.order != nil {
		return c.storeInOrder(&z)
	}
	for _, e := range c.elements {
		if err := z.Set(e, 0, false); err != nil {
			return err
		}
	}
	return z.Save()
}

func (c ZSetContents) storeInOrder(z *ZSet) error {
	if err := z.unpack(); err != nil {
		return err
	}
	for _, at := range c.order {
		e := c.elements[at.index]
		if e.Score == 0 {
			e.Score = 0 // normalize -0
		}
		z.body = binary.BigEndian.AppendUint64(z.body[:0], math.Float64bits(e.Score))
		if err := z.setRow(z.memberRowName(layout.NameScore, e.Member), z.body); err != nil {
			return err
		}
	}
	for i, e := range c.elements {
		z.rank = rankRow(z.rank, nil, e, nil).name
		if i == 0 || i == c.Len()-1 {
			z.widenBounds(z.rank)
		}
		if err := z.setRow(z.rank, nil); err != nil {
			return err
		}
	}
	z.n = c.Len()
	z.setFlag(layout.FlagLarge)
	return z.Save()
}
