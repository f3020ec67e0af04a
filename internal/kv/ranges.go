package kv

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"math/bits"

	"github.com/cespare/xxhash/v2"
	"github.com/cockroachdb/pebble/v2"

	"repld/internal/kv/layout"
	"repld/wal"
)

// RangeDigests holds digests of consecutive key ranges of a state, or of a part of it. Two nodes
// compare them to locate the rows that differ.
//
// # Format
//
// The rows in [From, To), except the applied position, are split at boundaries that depend only on
// the keys. Two nodes therefore choose the same boundaries wherever they hold the same keys:
//
//	h(row)    xxhash64 over uvarint length · key · uvarint length · value
//	z(key)    number of trailing zero bits of xxhash64(key)
//
// At level L, each row with z(key) ≥ L starts a range, which ends where the next one starts. Level
// 0 has one row per range, and each further level halves the number of ranges. One more range,
// possibly empty, extends from From to the first such row. Each range is summarized as:
//
//	sum       the sum of h over its rows, modulo 2^64
//	rows, bytes (of keys and values)
//
// Summaries of adjacent ranges can be added, so the level can be raised without reading the rows
// again. The lowest level that yields at most MaxRanges ranges is used. This takes one pass and
// bounded memory for a state of any size.
//
// To locate a difference, request the digests within a range that differs, and repeat. Each step
// narrows the search by a factor of MaxRanges: two steps reach single rows in a state of four
// million rows, and three steps in a state of eight billion.
type RangeDigests struct {
	From  []byte        `json:"from,omitempty"` // inclusive; empty means no lower bound
	To    []byte        `json:"to,omitempty"`   // exclusive; empty means no upper bound
	Level int           `json:"level"`
	List  []RangeDigest `json:"list"` // in order, without gaps; never empty
}

// RangeDigest is the summary of a range of rows.
type RangeDigest struct {
	From  []byte   `json:"from,omitempty"` // start key; the range ends where the next one starts
	Sum   wal.Hash `json:"sum"`
	Rows  int64    `json:"rows"`
	Bytes int64    `json:"bytes"`
}

const (
	// MaxRanges is the maximum length of [RangeDigests.List].
	MaxRanges = 2048
	// maxRangeKeyBytes limits the total size of the start keys.
	maxRangeKeyBytes = 256 << 10
)

// rangeSplitter builds [RangeDigests] from rows that are added in key order.
type rangeSplitter struct {
	RangeDigests
	zeros    []int // z(key) of each range's start key; unused for the first range
	keyBytes int
	row      []byte // scratch
}

func newRangeSplitter(from, to []byte) *rangeSplitter {
	return &rangeSplitter{
		RangeDigests: RangeDigests{From: from, To: to, List: []RangeDigest{{From: from}}},
		zeros:        []int{0},
	}
}

// add adds the next row.
func (r *rangeSplitter) add(key, value []byte) {
	if z := bits.TrailingZeros64(xxhash.Sum64(key)); z >= r.Level {
		r.List = append(r.List, RangeDigest{From: bytes.Clone(key)})
		r.zeros = append(r.zeros, z)
		r.keyBytes += len(key)
		for len(r.List) > MaxRanges || r.keyBytes > maxRangeKeyBytes {
			r.coarsen()
		}
	}
	last := &r.List[len(r.List)-1]
	last.Sum += r.hash(key, value)
	last.Rows++
	last.Bytes += int64(len(key) + len(value))
}

// hash returns h(row); see [RangeDigests].
func (r *rangeSplitter) hash(key, value []byte) wal.Hash {
	r.row = binary.AppendUvarint(r.row[:0], uint64(len(key)))
	r.row = append(r.row, key...)
	r.row = binary.AppendUvarint(r.row, uint64(len(value)))
	if len(value) <= 4<<10 {
		r.row = append(r.row, value...)
		return wal.Hash(xxhash.Sum64(r.row))
	}
	d := xxhash.New() // a large value is not copied
	_, _ = d.Write(r.row)
	_, _ = d.Write(value)
	return wal.Hash(d.Sum64())
}

// coarsen increments the level and merges ranges accordingly.
func (r *rangeSplitter) coarsen() {
	r.Level++
	kept := r.List[:1]
	zeros := r.zeros[:1]
	r.keyBytes = 0
	for i := 1; i < len(r.List); i++ {
		if r.zeros[i] >= r.Level {
			kept, zeros = append(kept, r.List[i]), append(zeros, r.zeros[i])
			r.keyBytes += len(r.List[i].From)
			continue
		}
		kept[len(kept)-1].merge(r.List[i])
	}
	clear(r.List[len(kept):])
	r.List, r.zeros = kept, zeros
}

// merge extends x by the following range.
func (x *RangeDigest) merge(next RangeDigest) {
	x.Sum += next.Sum
	x.Rows += next.Rows
	x.Bytes += next.Bytes
}

// same reports whether two ranges hold the same rows.
func (x RangeDigest) same(y RangeDigest) bool {
	return x.Sum == y.Sum && x.Rows == y.Rows && x.Bytes == y.Bytes
}

// RangeDiff is a range of keys whose rows are not the same in A and B.
type RangeDiff struct {
	From, To []byte // To is exclusive; empty: to the end
	A, B     RangeDigest
	// Row is true if both sides were split into single rows. From is then the key of a row that
	// differs or exists on only one side.
	Row bool
}

// Check validates r as a response to a request for [from, to). Responses from other nodes are not
// trusted.
func (r RangeDigests) Check(from, to []byte) error {
	if !bytes.Equal(r.From, from) || !bytes.Equal(r.To, to) || len(r.List) == 0 || len(r.List) > MaxRanges || r.Level < 0 || r.Level > 64 || !bytes.Equal(r.List[0].From, from) {
		return errors.New("range digests do not match the request")
	}
	for i := 1; i < len(r.List); i++ {
		if bytes.Compare(r.List[i].From, r.List[i-1].From) < 0 || (i > 1 && bytes.Equal(r.List[i].From, r.List[i-1].From)) {
			return errors.New("range digests are out of order")
		}
	}
	return nil
}

// CompareRanges calls fn, in key order, for each range in which a and b differ. Both must cover the
// same keys.
func CompareRanges(a, b RangeDigests, fn func(RangeDiff)) {
	rows := a.Level == 0 && b.Level == 0
	as, bs := a.normalized(), b.normalized()
	for len(as)+len(bs) > 0 {
		from, _ := minStartKey(as, bs)
		d := RangeDiff{From: from, Row: rows}
		for { // merge up to the next shared boundary; single rows are not merged
			at, _ := minStartKey(as, bs)
			if len(as) > 0 && bytes.Equal(as[0].From, at) {
				d.A.merge(as[0])
				as = as[1:]
			}
			if len(bs) > 0 && bytes.Equal(bs[0].From, at) {
				d.B.merge(bs[0])
				bs = bs[1:]
			}
			if next, both := minStartKey(as, bs); rows || both || len(as)+len(bs) == 0 {
				if d.To = a.To; len(as)+len(bs) > 0 {
					d.To = next
				}
				break
			}
		}
		if !d.A.same(d.B) {
			fn(d)
		}
	}
}

// normalized returns the list without the empty first range that results when a range starts
// exactly at From.
func (r RangeDigests) normalized() []RangeDigest {
	if len(r.List) < 2 || !bytes.Equal(r.List[0].From, r.List[1].From) {
		return r.List
	}
	list := append([]RangeDigest{r.List[0]}, r.List[2:]...)
	list[0].merge(r.List[1])
	return list
}

// minStartKey returns the smallest start key in either list, and whether both lists have it.
func minStartKey(a, b []RangeDigest) (key []byte, both bool) {
	switch {
	case len(a) == 0 && len(b) == 0:
		return nil, false
	case len(a) == 0:
		return b[0].From, false
	case len(b) == 0:
		return a[0].From, false
	}
	c := bytes.Compare(a[0].From, b[0].From)
	if c <= 0 {
		return a[0].From, c == 0
	}
	return b[0].From, false
}

// DigestRanges is like Digest, but also computes the [RangeDigests] of the whole state in the same
// pass. That pass also checks the rows of every key; see Inconsistencies.
func (sn *Snapshot) DigestRanges(ctx context.Context, rate int64) (Digest, RangeDigests, error) {
	if sn.sn == nil {
		return Digest{}, RangeDigests{}, fmt.Errorf("digest: %w", ErrClosed)
	}
	d, r := newDigester(ctx, rate, sn.busy), newRangeSplitter(nil, nil)
	checker, err := newKeyChecker(snapshotOf(sn.sn))
	if err != nil {
		return Digest{}, RangeDigests{}, fmt.Errorf("digest at %s: %w", sn.pos, err)
	}
	err = walkRows(snapshotOf(sn.sn), withRowProgress(engineOf(sn.s).db, sn.reportShare, func(key, value []byte) error {
		if string(key) != layout.PositionRow {
			r.add(key, value)
		}
		return cmp.Or(checker.Add(key, value), d.add(key, value))
	}))
	if err != nil {
		return Digest{}, RangeDigests{}, fmt.Errorf("digest at %s: %w", sn.pos, err)
	}
	sn.inconsistent = checker.End()
	return d.sum(sn.pos), r.RangeDigests, nil
}

// Inconsistencies returns what DigestRanges has found.
func (sn *Snapshot) Inconsistencies() []Inconsistency { return sn.inconsistent }

// DigestSubranges computes the range digests of [from, to), reading at most rate bytes per second
// (0 means no limit).
func (sn *Snapshot) DigestSubranges(ctx context.Context, rate int64, from, to []byte) (RangeDigests, error) {
	if sn.sn == nil {
		return RangeDigests{}, fmt.Errorf("digest: %w", ErrClosed)
	}
	o := pebble.IterOptions{}
	if len(from) > 0 {
		o.LowerBound = from
	}
	if len(to) > 0 {
		o.UpperBound = to
	}
	d, r := newDigester(ctx, rate, sn.busy), newRangeSplitter(from, to)
	err := walkBounded(snapshotOf(sn.sn), &o, func(key, value []byte) error {
		if string(key) != layout.PositionRow {
			r.add(key, value)
		}
		return d.add(key, value)
	})
	if err != nil {
		return RangeDigests{}, fmt.Errorf("digest of ranges at %s: %w", sn.pos, err)
	}
	return r.RangeDigests, nil
}

// DescribeRow returns a human-readable description of a row key. An empty key stands for an open
// bound.
func DescribeRow(key []byte) string {
	if len(key) == 0 {
		return "the beginning"
	}
	switch layout.RowClass(key[0]) {
	case layout.RowSystem:
		switch string(key[:min(len(key), len(layout.CountRow))]) {
		case layout.CountRow:
			return "the number of keys"
		case layout.MappingRow:
			return "the mapping of databases to keyspaces"
		case layout.NextIDRow:
			return "the number of collections"
		}
	case layout.RowKey:
		return fmt.Sprintf("key %q", key[1:])
	case layout.RowOtherKey:
		if len(key) > 1 {
			return fmt.Sprintf("key %q in keyspace %d", key[2:], key[1])
		}
	case layout.RowExpiry:
		if len(key) >= layout.ExpiryHead {
			at, user := layout.SplitExpiryRow(key)
			return fmt.Sprintf("expiry at %d of key %q", at, user)
		}
	case layout.RowFieldExpiry:
		if len(key) > layout.ExpiryHead {
			at, name := layout.SplitExpiryRow(key)
			return fmt.Sprintf("expiry at %d of a field of key %q in keyspace %d", at, name[1:], name[0])
		}
	case layout.RowOtherExpiry:
		if len(key) > layout.ExpiryHead {
			at, name := layout.SplitExpiryRow(key)
			return fmt.Sprintf("expiry at %d of key %q in keyspace %d", at, name[1:], name[0])
		}
	case layout.RowResult:
		return fmt.Sprintf("result of id %q", key[1:])
	case layout.RowCollection:
		if id, _, ok := layout.SplitRowKey(key); ok {
			return fmt.Sprintf("an element of collection %d", id)
		}
	case layout.RowResultExpiry:
		if len(key) >= layout.ExpiryHead {
			at, id := layout.SplitExpiryRow(key)
			return fmt.Sprintf("expiry at %d of the result of id %q", at, id)
		}
	default:
	}
	return fmt.Sprintf("row %q", key)
}
