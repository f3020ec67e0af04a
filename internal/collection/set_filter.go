package collection

import (
	"bytes"
	"cmp"

	"repld/internal/kv"
	"repld/internal/kv/layout"
)

const (
	// lookupCost is the number of rows that a walk visits in about the time of one lookup.
	lookupCost = 16
	// maxMergedSets limits the iterators that one command has open.
	maxMergedSets = 16
)

// EachInAll is like Each, but visits only the members that all the other sets have.
func (s *Set) EachInAll(others []*Set, fn func(member []byte) bool) error {
	return s.filter(others, true, fn)
}

// EachInNone is like Each, but visits only the members that none of the other sets has.
func (s *Set) EachInNone(others []*Set, fn func(member []byte) bool) error {
	return s.filter(others, false, fn)
}

// filter visits the members for which Has returns want in every other set. All unpacked sets have
// the same order, so those of a similar size are walked side by side.
func (s *Set) filter(others []*Set, want bool, fn func(member []byte) bool) (err error) {
	probes := make([]setProbe, len(others))
	defer func() {
		for i := range probes {
			err = cmp.Or(err, probes[i].close())
		}
	}()
	for i, other := range others {
		p := &probes[i]
		if p.set = other; i < maxMergedSets && s.id != 0 && other.id != 0 && other.n/lookupCost <= s.n {
			p.rows = other.rows.ScanRows(other.id, []byte{layout.NameMember}, []byte{layout.NameMember + 1}, false)
			p.valid = p.rows.Next()
		}
	}
	var failed error
	err = s.Each(func(member []byte) bool {
		for i := range probes {
			has, err := probes[i].has(member)
			if failed = err; has != want || err != nil {
				return err == nil
			}
		}
		return fn(member)
	})
	return cmp.Or(failed, err)
}

// setProbe tests members against a set. If it has an iterator, they must come in row order.
type setProbe struct {
	set   *Set
	rows  *kv.RowIterator
	valid bool // rows is on a row
}

func (p *setProbe) has(member []byte) (bool, error) {
	if p.rows == nil {
		return p.set.Has(member)
	}
	for name := p.set.memberRowName(layout.NameMember, member); p.valid; p.valid = p.rows.Next() {
		if order := bytes.Compare(p.rows.Name(), name); order >= 0 {
			return order == 0, nil
		}
	}
	return false, p.close()
}

func (p *setProbe) close() error {
	if p.rows == nil {
		return nil
	}
	return p.rows.Close()
}
