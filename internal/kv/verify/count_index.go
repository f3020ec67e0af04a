package verify

import (
	"bytes"
	"encoding/binary"
	"maps"
	"math"
	"slices"

	"repld/internal/kv/layout"
)

// countChecker compares the count index of a list or sorted set with the rows that it counts. The
// nodes precede those rows. It needs about one byte of memory for each element.
type countChecker struct {
	nodes   map[uint64][]byte // those not yet reached from the root; nil without an index
	started bool
	ranges  []countedRange // the current one and those after it
	wrong   bool
}

type countedRange struct {
	bound []byte
	left  uint64 // rows that are still expected
	dense bool
	next  uint64 // position of the next row in a dense range; 0 before the first
}

func (c *countChecker) addNode(name, value []byte) {
	if c.nodes == nil {
		c.nodes = map[uint64][]byte{}
	}
	c.nodes[uvarintAt(name[1:], 0)] = bytes.Clone(value)
}

// expand appends the ranges below a node, and returns its level and the sum of its counts.
func (c *countChecker) expand(number uint64, bound []byte, lastNumber uint64) (level byte, sum uint64) {
	b := c.nodes[number]
	delete(c.nodes, number)
	if len(b) == 0 || number > lastNumber {
		c.wrong = true
		return 0, 0
	}
	next := func() uint64 {
		v, size := binary.Uvarint(b)
		b, c.wrong = b[max(size, 0):], c.wrong || size <= 0
		return v
	}
	level, b = b[0], b[1:]
	if last := next(); number == 0 {
		lastNumber = last
	}
	for first := true; len(b) > 0 && !c.wrong; first = false {
		var own []byte
		if own, b, _ = cutLengthPrefixed(b); !first {
			bound = own
		}
		count, ref := next(), next()
		if level == 0 {
			c.ranges = append(c.ranges, countedRange{bound: bound, left: count, dense: ref == 1})
		} else if below, rows := c.expand(ref, bound, lastNumber); below != level-1 || rows != count {
			c.wrong = true
		}
		sum += count
	}
	return level, sum
}

// skipFinishedRanges drops the leading ranges that expect no more rows. Releases up to 0.4.0 could
// write a range that has none at all.
func (c *countChecker) skipFinishedRanges() {
	for len(c.ranges) > 0 && c.ranges[0].left == 0 {
		c.ranges = c.ranges[1:]
	}
}

// hasOrphans reports whether a node that counts rows is unreachable from the root. One with only
// empty ranges is harmless, and is deleted with the index.
func (c *countChecker) hasOrphans() bool {
	if c.nodes[0] != nil {
		return true
	}
	byLevel := func(a, b uint64) int { return bytes.Compare(c.nodes[b], c.nodes[a]) }
	for _, number := range slices.SortedFunc(maps.Keys(c.nodes), byLevel) { // parents first
		if _, left := c.nodes[number]; !left {
			continue
		}
		if _, rows := c.expand(number, nil, math.MaxUint64); rows > 0 || c.wrong {
			return true
		}
	}
	return false
}

// addRow counts an ordered row. key is its name without the kind.
func (c *countChecker) addRow(key []byte) {
	if c.nodes == nil {
		return
	}
	if !c.started {
		c.started = true
		c.expand(0, nil, 0)
		c.skipFinishedRanges()
	}
	if c.wrong = c.wrong || len(c.ranges) == 0; c.wrong {
		return
	}
	r := &c.ranges[0]
	c.wrong = bytes.Compare(key, r.bound) < 0 || r.dense && len(key) != positionBytes ||
		len(c.ranges) > 1 && bytes.Compare(key, c.ranges[1].bound) >= 0
	if r.dense && !c.wrong {
		position := binary.BigEndian.Uint64(key)
		c.wrong, r.next = r.next != 0 && position != r.next, position+1
	}
	r.left--
	c.skipFinishedRanges()
}

// matches reports whether the index, if there is one, is right and allowed for the collection.
// Writes would not maintain an index that is not allowed.
func (c *countChecker) matches(meta layout.Entry) bool {
	if c.nodes == nil {
		return true
	}
	n, b := layout.SplitElementCount(meta.Value)
	dense := meta.Type == layout.TypeList && len(b) > 2*positionBytes && b[2*positionBytes] == 0 &&
		binary.BigEndian.Uint64(b[positionBytes:])-binary.BigEndian.Uint64(b)+1 == n
	return !c.wrong && len(c.ranges) == 0 && n > layout.MaxUncounted && !dense && !c.hasOrphans()
}
