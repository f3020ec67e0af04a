package collection

import (
	"encoding/binary"
	"slices"
	"sync"

	"repld/internal/kv/layout"
)

// A node splits when it has both more than maxNodeBytes and at least minSplitEntries. Nodes are
// small because a write logs every node on its path.
const (
	maxNodeBytes    = 512
	minSplitEntries = 8
)

// rootNode is the number of an index's root.
const rootNode = 0

// indexNode is a node of a countIndex. Its entries stay encoded, because most writes change only
// one count.
type indexNode struct {
	level      byte   // 0 if the entries are ranges of rows
	lastNumber uint64 // highest node number in use so far; set only in the root
	entries    []byte // empty if the node is to be deleted
	changed    bool
	stored     []byte // the row that it was read from, if any
}

// indexEntry describes a child node, or at level 0 a range of rows.
type indexEntry struct {
	bound []byte // inclusive lower bound; empty in the first entry, which has the node's bound
	count int
	ref   uint64 // the child's number; at level 0, denseRange or 0

	from, to int // byte range in indexNode.entries
}

// denseRange marks a range of list elements at consecutive whole positions.
const denseRange = 1

// isDense reports whether an entry of level 0 is a dense range. Releases up to 0.4.0 leave the mark
// on a range that a trim has made short, where it means nothing.
func (e *indexEntry) isDense() bool { return e.ref == denseRange && e.count >= maxRangeRows }

// rowName returns the name of a node's row. It is valid until the next call.
func (x *countIndex) rowName(number uint64) []byte {
	return binary.AppendUvarint(append(x.name[:0], layout.NameCounts), number)
}

// nodePool reuses the memory of nodes that are no longer needed.
var nodePool = sync.Pool{New: func() any { return new(indexNode) }}

// decodeNode returns a copy of a stored node, or nil if the row is too short.
func decodeNode(b []byte) *indexNode {
	if len(b) < 3 {
		return nil
	}
	last, entries := cutUvarint(b[1:])
	n := nodePool.Get().(*indexNode)
	*n = indexNode{level: b[0], lastNumber: last, entries: append(n.entries[:0], entries...), stored: append(n.stored[:0], b...)}
	return n
}

func (n *indexNode) appendTo(b []byte) []byte {
	return append(binary.AppendUvarint(append(b, n.level), n.lastNumber), n.entries...)
}

// cutUvarint decodes a number. Like cutString, it panics on invalid input.
func cutUvarint(b []byte) (v uint64, rest []byte) {
	v, size := binary.Uvarint(b)
	if size <= 0 {
		panic(errBadMeta)
	}
	return v, b[size:]
}

// read decodes the entry at a byte offset into e, whose bound is valid until the node changes. It
// returns false at the end of the node.
func (n *indexNode) read(e *indexEntry, offset int) bool {
	if offset == len(n.entries) {
		return false
	}
	e.from = offset
	e.bound, e.count, e.ref, e.to = decodeIndexEntry(n.entries, offset)
	return true
}

// decodeIndexEntry returns the entry at a byte offset, and the offset of the next one.
func decodeIndexEntry(b []byte, offset int) (bound []byte, count int, ref uint64, next int) {
	// Most entries have a count of one or two bytes, and one byte for each other number.
	if end := offset + 1 + int(b[offset]); b[offset] < 0x80 && end+2 < len(b) {
		bound = b[offset+1 : end]
		switch x, y, z := b[end], b[end+1], b[end+2]; {
		case x|y < 0x80:
			return bound, int(x), uint64(y), end + 2
		case y|z < 0x80:
			return bound, int(x&0x7f) | int(y)<<7, uint64(z), end + 3
		}
	}
	bound, rest := cutString(b[offset:])
	rows, rest := cutUvarint(rest)
	ref, rest = cutUvarint(rest)
	return bound, int(rows), ref, len(b) - len(rest)
}

// search is [countIndex.find] within one node. It narrows r, the node's range, to that of an entry.
func (n *indexNode) search(key []byte, rank int, r *rowRange) (step pathStep) {
	if len(n.entries) == 0 {
		return pathStep{node: n}
	}
	found, previous := 0, 0
	_, rows, _, at := decodeIndexEntry(n.entries, 0)
	for at < len(n.entries) {
		bound, count, _, next := decodeIndexEntry(n.entries, at)
		if r.rank+rows > rank || (key != nil && isAfter(bound, key)) {
			r.to = bound
			break
		}
		r.rank += rows
		rows = count
		previous, found, at = found, at, next
	}
	step = pathStep{node: n, previous: previous}
	n.read(&step.entry, found)
	if found > 0 {
		r.from = step.entry.bound
	}
	return step
}

// isAfter reports whether bound sorts after key. For short bounds it beats [bytes.Compare].
func isAfter(bound, key []byte) bool {
	for i := range min(len(bound), len(key)) {
		if bound[i] != key[i] {
			return bound[i] > key[i]
		}
	}
	return len(bound) > len(key)
}

// size returns the number of entries, and the sum of their counts.
func (n *indexNode) size() (entries, rows int) {
	for at := 0; at < len(n.entries); entries++ {
		_, count, _, next := decodeIndexEntry(n.entries, at)
		rows += count
		at = next
	}
	return entries, rows
}

// replace replaces a byte range with the given entries.
func (n *indexNode) replace(from, to int, with ...indexEntry) {
	b := make([]byte, 0, 64) // on the stack
	for _, e := range with {
		b = binary.AppendUvarint(appendString(b, e.bound), uint64(e.count))
		b = binary.AppendUvarint(b, e.ref)
	}
	n.entries, n.changed = slices.Replace(n.entries, from, to, b...), true
}

// remove removes a byte range of entries. A neighbor then covers their keys.
func (n *indexNode) remove(from, to int) {
	n.replace(from, to)
	if first := (indexEntry{}); from == 0 && n.read(&first, 0) {
		first.bound = nil
		n.replace(0, first.to, first)
	}
}

// mergeSmallRanges merges the range at a byte offset with the next one, if both are small.
func (n *indexNode) mergeSmallRanges(offset int) {
	var a, b indexEntry
	if n.read(&a, offset) && n.read(&b, a.to) && a.count+b.count <= maxRangeRows/2 {
		n.replace(a.from, b.to, indexEntry{bound: a.bound, count: a.count + b.count})
	}
}

// splitIfFull moves the upper half of a full node to a new node, and returns that node and its
// bound. It returns nil if the node is not full.
func (n *indexNode) splitIfFull() (right *indexNode, bound []byte) {
	entries, _ := n.size()
	if len(n.entries) <= maxNodeBytes || entries < minSplitEntries {
		return nil, nil
	}
	var middle indexEntry
	for range entries/2 + 1 {
		n.read(&middle, middle.to)
	}
	right, bound = &indexNode{level: n.level, entries: slices.Clone(n.entries)}, slices.Clone(middle.bound)
	right.remove(0, middle.from)
	n.remove(middle.from, len(n.entries))
	return right, bound
}
