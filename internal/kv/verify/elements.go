package verify

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"math"
	"slices"

	"repld/internal/kv/layout"
)

// elementChecker compares the rows of one collection or large string with its meta row. Package
// collection documents the formats. They are decoded independently here, so that the check shares
// no code with what it checks.
type elementChecker struct {
	meta      layout.Entry
	chunks    layout.Chunking
	low, high []byte // bounds on the names of ordered rows, without the kind; high is a prefix

	elements  uint64
	outside   uint64 // elements that the bounds exclude
	fractions uint64 // list elements at fractional positions, minus the meta row's count
	length    int    // where the last chunk ends
	damaged   int    // long members with a wrong digest, or without their flag
	misfits   int    // chunks with a wrong length
	index     uint64 // hashes of the expected index rows minus those of the actual rows
	counts    countChecker
	removed   removedChecker
	listed    map[uint64]uint64 // lengths of the chunks that a module value still lacks, by number
}

// Lengths of the parts of rows.
const (
	positionBytes = 8
	scoreBytes    = 8
	entryIDBytes  = 16
	moduleIDBytes = 8
)

func newElementChecker(e layout.Entry) elementChecker {
	c := elementChecker{meta: e}
	switch _, bounds := layout.SplitElementCount(e.Value); {
	case e.Type == layout.TypeList && len(bounds) >= 2*positionBytes:
		c.low, c.high = bounds[:positionBytes], bounds[positionBytes:2*positionBytes]
		c.fractions = -uvarintAt(bounds[2*positionBytes:], 0)
	case e.Type == layout.TypeStream && len(bounds) >= 2*entryIDBytes:
		c.low, c.high = bounds[:entryIDBytes], bounds[entryIDBytes:2*entryIDBytes]
	case e.Type == layout.TypeZSet:
		c.low, bounds, _ = cutLengthPrefixed(bounds)
		c.high, _, _ = cutLengthPrefixed(bounds)
	case e.Type == layout.TypeHash:
		c.low = binary.BigEndian.AppendUint64(nil, uint64(cmp.Or(e.FieldExpireAt, math.MaxInt64)))
	case e.Type == layout.TypeLargeString:
		c.chunks, _ = layout.DecodeChunking(e.Value) // if it is invalid, no chunk fits
	case e.Type == layout.TypeModule:
		c.listed = listedChunks(e)
	}
	return c
}

func (c *elementChecker) addRow(name, value []byte) {
	var reference []byte // what the value of the element's index row must be
	if layout.IsElement(name) && layout.NeedsLongMembers(name, value) {
		var ok bool
		reference = name
		name, value, ok = asPlainRow(name, value)
		if !ok || c.meta.Value[0]&layout.FlagLongMembers == 0 {
			c.damaged++
			return
		}
	}
	if c.removed.absorbs(name, value) {
		return
	}
	if layout.IsElement(name) {
		c.elements++
	}
	if name[0] == layout.NameRank || name[0] == layout.NameElement {
		c.counts.addRow(name[1:])
	}
	member := name[min(layout.FieldHead, len(name)):]
	switch name[0] {
	case layout.NameCounts:
		c.counts.addNode(name, value)
	case layout.NameField:
		if at := uvarintAt(value, 0); at != 0 {
			c.index += indexHash(int64(at), member, reference)
		}
	case layout.NameScore:
		c.index += indexHash(sortableScore(value), member, reference)
	case layout.NameExpiry, layout.NameRank: // both have 8 bytes before the field or member
		if len(name) >= layout.ExpiryHead {
			at, rest := layout.SplitExpiryRow(name)
			c.index -= indexHash(at, rest, value)
		}
		c.checkBounds(name[1:])
	case layout.NameElement:
		if len(name) > 1+positionBytes {
			c.fractions++
		}
		c.checkBounds(name[1:])
	case layout.NameEntry:
		c.checkBounds(name[1:])
	case layout.NameChunk:
		c.length = c.chunks.Offset(name) + len(value)
		if !c.chunkFits(layout.ChunkIndex(name), len(value)) {
			c.misfits++
		}
	}
}

func (c *elementChecker) chunkFits(number, length int) bool {
	if c.meta.Type != layout.TypeModule {
		return c.chunks.Fits(number, length)
	}
	defer delete(c.listed, uint64(number))
	return length > 0 && c.listed[uint64(number)] == uint64(length)
}

// listedChunks returns the lengths of the chunks that the meta row of a module value lists, or nil
// if the list is invalid.
func listedChunks(e layout.Entry) map[uint64]uint64 {
	lengths := map[uint64]uint64{}
	_, rest := layout.SplitElementCount(e.Value)
	for r := bytes.NewReader(rest[moduleIDBytes:]); r.Len() > 0; {
		number, err1 := binary.ReadUvarint(r)
		length, err2 := binary.ReadUvarint(r)
		if _, twice := lengths[number]; twice || err1 != nil || err2 != nil {
			return nil
		}
		lengths[number] = length
	}
	return lengths
}

// indexHash returns the hash of an expiry or rank row.
func indexHash(at int64, rest, value []byte) uint64 {
	h := expiryHash(at, rest)
	if len(value) > 0 {
		h = expiryHash(int64(h), value)
	}
	return h
}

// asPlainRow converts an element row of state version 5 to the earlier form, with a member that is
// what the name of the index row must end with. ok is false if the row is invalid.
func asPlainRow(name, value []byte) (plainName, data []byte, ok bool) {
	if len(name) < layout.FieldHead {
		return nil, nil, false
	}
	head, member, data := name[:layout.FieldHead], name[layout.FieldHead:], value
	if layout.IsLongElement(name) {
		member, data, _ = cutLengthPrefixed(value)
		digest := sha256.Sum256(member)
		if len(member) <= layout.MaxShortMember || !bytes.HasSuffix(name, digest[:]) {
			return nil, nil, false
		}
	}
	switch {
	case name[0] != layout.NameScore:
		return slices.Concat(head, name), data, true
	case len(data) <= scoreBytes || len(member) <= layout.LabeledPrefix:
		return nil, nil, false
	}
	score, label := data[:scoreBytes], data[scoreBytes:]
	return slices.Concat(head, member[:layout.LabeledPrefix], label), score, true
}

func (c *elementChecker) checkBounds(name []byte) {
	if bytes.Compare(name, c.low) < 0 || bytes.Compare(name[:min(len(name), len(c.high))], c.high) > 0 {
		c.outside++
	}
}

// problem describes the inconsistency, or returns "" if there is none.
func (c *elementChecker) problem() string {
	switch n, _ := layout.SplitElementCount(c.meta.Value); {
	case c.meta.Type == layout.TypeLargeString:
		if want, err := layout.DecodeChunking(c.meta.Value); err != nil || want.Len != c.length || n != c.elements {
			return fmt.Sprintf("the string has %d bytes in %d chunks instead of %d in %d", c.length, c.elements, want.Len, n)
		}
		if c.misfits > 0 {
			return fmt.Sprintf("%d chunks of the string have a wrong length", c.misfits)
		}
	case c.meta.Type == layout.TypeModule:
		if n != c.elements || c.misfits > 0 || len(c.listed) > 0 {
			return fmt.Sprintf("the %s value lists %d chunks and stores %d, of which %d do not match the list",
				c.meta.TypeName(), n, c.elements, c.misfits)
		}
	case c.removed.wrong || len(c.removed.ranges) > 0 && !c.meta.HasRemovedRanges():
		return fmt.Sprintf("the removed ranges of the %s are invalid", c.meta.Type)
	case c.damaged > 0:
		return fmt.Sprintf("%d long members of the %s do not match their rows", c.damaged, c.meta.Type)
	case n != c.elements:
		return describeCountMismatch(c.meta.Type, n, c.elements)
	case c.outside > 0:
		return fmt.Sprintf("the bounds of the %s exclude %d of its %d elements", c.meta.Type, c.outside, n)
	case c.index != 0:
		return fmt.Sprintf("the index of the %s does not match its elements", c.meta.Type)
	case c.fractions != 0:
		return "the list has a wrong count of inserted elements"
	case !c.counts.matches(c.meta):
		return fmt.Sprintf("the count index of the %s does not match its elements", c.meta.Type)
	}
	return ""
}

func describeCountMismatch(typ layout.Type, counted, stored uint64) string {
	return fmt.Sprintf("the %s counts %d elements but stores %d", typ, counted, stored)
}

// packedProblem describes what is wrong with a packed collection, or returns "" if it is valid.
func packedProblem(e layout.Entry) string {
	if e.Type == layout.TypeModule {
		return "" // it has no elements
	}
	n, b := layout.SplitElementCount(e.Value)
	timed := e.Value[0]&layout.FlagTimes != 0
	if timed {
		b = b[8:] // skip the field expiry time, which Entry.ParseCollectionHeader has read
	}
	stored := uint64(0)
	for ; len(b) > 0; stored++ {
		var ok bool
		if e.Type == layout.TypeZSet {
			b = b[min(scoreBytes, len(b)):]
		}
		if _, b, ok = cutLengthPrefixed(b); ok && e.Type == layout.TypeHash {
			_, b, ok = cutLengthPrefixed(b)
		}
		if ok && timed {
			_, size := binary.Uvarint(b)
			b, ok = b[max(size, 0):], size > 0
		}
		if !ok {
			return fmt.Sprintf("element %d of the %s cannot be decoded", stored, e.Type)
		}
	}
	if stored != n {
		return describeCountMismatch(e.Type, n, stored)
	}
	return ""
}

// cutLengthPrefixed splits off a string that is preceded by its length.
func cutLengthPrefixed(b []byte) (text, rest []byte, ok bool) {
	n, size := binary.Uvarint(b)
	if size <= 0 || n > uint64(len(b)-size) {
		return nil, nil, false
	}
	return b[size:][:n], b[size:][n:], true
}

// sortableScore converts the value of a score row to the form that the score has in a rank row.
func sortableScore(value []byte) int64 {
	if len(value) != scoreBytes {
		return 0
	}
	bits := int64(binary.BigEndian.Uint64(value))
	if bits < 0 {
		return ^bits
	}
	return bits | math.MinInt64
}
