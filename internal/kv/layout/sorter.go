package layout

import (
	"bytes"
	"encoding/binary"
	"slices"
)

// BatchHeader is the length of a Pebble batch header: sequence number u64 (0), operation count u32.
const BatchHeader = 12

// Sorter sorts the operations of a batch by key. Pebble starts each memtable search at the
// previously inserted key, so nearby keys are inserted faster.
type Sorter struct {
	ops   []opRef
	spare []opRef // scratch space for the radix sort
	Buf   []byte
}

type opRef struct {
	abbrev uint64 // 8 key bytes after the common prefix; they decide most comparisons
	offset uint32 // offset of the operation in the batch
	size   uint32
}

// minSortOps is the smallest batch that is worth sorting. Sorting 4000 saves a quarter of the time
// (BenchmarkApply). A smaller batch only loses the superseded versions of busy rows, which scans
// would have to step over.
const minSortOps = 128

// maxRetainedOps limits the scratch space that is kept for the next batch.
const maxRetainedOps = 128 << 10

// systemRowBytes is spare capacity for the system rows that Store.writeToPebble appends.
const systemRowBytes = 64

// Sort sorts the n operations that follow the batch header in b by key, and keeps only the last
// operation for each key. It returns the new batch and its operation count. A batch with a range
// deletion is returned unchanged, because its order matters. The result is either b or a buffer
// that is valid until the next call.
func (s *Sorter) Sort(b []byte, n uint32) ([]byte, uint32) {
	if n < minSortOps {
		return b, n
	}
	if cap(s.ops) < int(n) {
		s.ops = make([]opRef, 0, n)
	}
	s.ops = s.ops[:0]
	defer func() {
		if cap(s.ops) > maxRetainedOps {
			s.ops, s.spare = nil, nil
		}
	}()
	var one []byte // the first key
	same := 0      // length of the prefix that all keys share
	for rest := b[BatchHeader:]; len(rest) > 0; {
		op, after, err := NextOperation(rest)
		if err != nil || op.Kind == KindRangeDelete {
			return b, n
		}
		if one == nil {
			one, same = op.Key, len(op.Key)
		}
		for len(op.Key) < same || !bytes.Equal(op.Key[:same], one[:same]) {
			same--
		}
		s.ops = append(s.ops, opRef{offset: uint32(len(b) - len(rest)), size: uint32(len(rest) - len(after))})
		rest = after
	}
	key := func(p opRef) []byte {
		key, _, _ := nextString(b[p.offset+1:])
		return key
	}
	for i, p := range s.ops {
		var first [8]byte
		copy(first[:], key(p)[same:])
		s.ops[i].abbrev = binary.BigEndian.Uint64(first[:])
	}
	s.radixSort()
	for rest := s.ops; len(rest) > 0; {
		n := 1
		for n < len(rest) && rest[n].abbrev == rest[0].abbrev {
			n++
		}
		if n > 1 {
			slices.SortStableFunc(rest[:n], func(a, b opRef) int { return bytes.Compare(key(a), key(b)) })
		}
		rest = rest[n:]
	}
	if cap(s.Buf) < len(b) {
		s.Buf = make([]byte, 0, len(b)+systemRowBytes)
	}
	s.Buf = append(s.Buf[:0], b[:BatchHeader]...)
	left := uint32(0)
	for i, p := range s.ops {
		if i+1 < len(s.ops) && s.ops[i+1].abbrev == p.abbrev && bytes.Equal(key(p), key(s.ops[i+1])) {
			continue
		}
		s.Buf = append(s.Buf, b[p.offset:p.offset+p.size]...)
		left++
	}
	return s.Buf, left
}

// radixSort sorts by abbrev with a stable LSD radix sort (Knuth, The Art of Computer Programming 3,
// 5.2.5, algorithm R). It takes a fifth of the time of a comparison sort.
func (s *Sorter) radixSort() {
	var counts [8][256]uint32
	for _, p := range s.ops {
		for i := range counts {
			counts[i][byte(p.abbrev>>(8*i))]++
		}
	}
	if cap(s.spare) < len(s.ops) {
		s.spare = make([]opRef, cap(s.ops))
	}
	from, to := s.ops, s.spare[:len(s.ops)]
	for i := range counts {
		offsets := &counts[i]
		if offsets[byte(from[0].abbrev>>(8*i))] == uint32(len(from)) {
			continue // all have the same byte there
		}
		next := uint32(0)
		for b, n := range offsets {
			offsets[b], next = next, next+n
		}
		for _, p := range from {
			b := byte(p.abbrev >> (8 * i))
			to[offsets[b]] = p
			offsets[b]++
		}
		from, to = to, from
	}
	s.ops, s.spare = from, to
}
