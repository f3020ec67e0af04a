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

func nodeRowName(number uint64) []byte {
	return binary.AppendUvarint(append(make([]byte, 0, 8), layout.NameCounts), number)
}

// nodePool reuses the memory of nodes that have been written.
var nodePool = sync.Pool{New: func() any { return new(indexNode) }}

// decodeNode returns a copy of a stored node, or nil if the row is too short.
func decodeNode(b []byte) *indexNode {
	if len(b) < 3 {
		return nil
	}
	last, entries := cutUvarint(b[1:])
	n := nodePool.Get().(*indexNode)
	*n = indexNode{level: b[0], lastNumber: last, entries: append(n.entries[:0], entries...)}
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
	b := n.entries[offset:]
	if len(b) == 0 {
		return false
	}
	if end := 1 + int(b[0]); end+1 < len(b) && b[0]|b[end]|b[end+1] < 0x80 { // one byte each
		e.bound, e.count, e.ref, e.from, e.to = b[1:end], int(b[end]), uint64(b[end+1]), offset, offset+end+2
		return true
	}
	var count uint64
	e.bound, b = cutString(b)
	count, b = cutUvarint(b)
	e.ref, b = cutUvarint(b)
	e.count, e.from, e.to = int(count), offset, len(n.entries)-len(b)
	return true
}

// size returns the number of entries, and the sum of their counts.
func (n *indexNode) size() (entries, rows int) {
	for e := (indexEntry{}); n.read(&e, e.to); entries++ {
		rows += e.count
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
