package verify

import (
	"bytes"
	"encoding/binary"
	"sort"

	"repld/internal/kv/layout"
)

// removedChecker collects the removed ranges of a collection, which precede its elements.
type removedChecker struct {
	ranges []nameRange // in order
	wrong  bool        // a range is empty or overlaps the previous one
}

// absorbs reports whether a row is a removed range or lies in one.
func (c *removedChecker) absorbs(name, value []byte) bool {
	switch {
	case name[0] == layout.NameRemoved:
		n := len(c.ranges)
		c.wrong = c.wrong || bytes.Compare(value, name[1:]) >= 0 || n > 0 && bytes.Compare(value, c.ranges[n-1].to) < 0
		c.ranges = append(c.ranges, nameRange{from: bytes.Clone(value), to: bytes.Clone(name[1:])})
		return true
	case len(c.ranges) == 0:
		return false
	case name[0] == layout.NameScore:
		rank := binary.BigEndian.AppendUint64([]byte{layout.NameRank}, uint64(sortableScore(value)))
		name = append(rank, name[min(layout.FieldHead, len(name)):]...)
	}
	i := sort.Search(len(c.ranges), func(i int) bool { return bytes.Compare(name, c.ranges[i].to) < 0 })
	return i < len(c.ranges) && bytes.Compare(name, c.ranges[i].from) >= 0
}

type nameRange struct{ from, to []byte }
