package layout

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"slices"

	"repld/internal/base/largevalue"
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

// minSortBytes is the size from which a batch of fewer operations is sorted too. Versions of a
// large row that is rewritten often, such as a HyperLogLog, would otherwise fill the memtable.
const minSortBytes = 256 << 10

// maxRetainedOps limits the scratch space that is kept for the next batch.
const maxRetainedOps = 128 << 10

// systemRowBytes is spare capacity for the system rows that Store.writeToPebble appends.
const systemRowBytes = 64

// Sort sorts the n operations that follow the batch header in b by key, and keeps only the last
// operation for each key. It returns the new batch and its operation count. A batch with a range
// deletion is returned unchanged, because its order matters. The result is either b or a buffer
// that is valid until the next call.
func (s *Sorter) Sort(b []byte, n uint32) ([]byte, uint32) {
	if n < minSortOps && (len(b) < minSortBytes || len(b) > largevalue.Threshold) {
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
	for rest := b[BatchHeader:]; len(rest) > 0; {
		op, after, err := NextOperation(rest)
		if err != nil || op.Kind == KindRangeDelete {
			return b, n
		}
		s.ops = append(s.ops, opRef{offset: uint32(len(b) - len(rest)), size: uint32(len(rest) - len(after))})
		rest = after
	}
	s.sortByKey(b, s.ops, maxSortPasses)
	kept := s.ops[:0]
	size := BatchHeader + systemRowBytes
	for i, p := range s.ops {
		if i+1 == len(s.ops) || !p.hasKeyOf(s.ops[i+1], b) {
			kept = append(kept, p)
			size += int(p.size)
		}
	}
	inOrder := func(x, y opRef) int { return cmp.Compare(x.offset, y.offset) }
	if len(kept) == int(n) && (n < minSortOps || slices.IsSortedFunc(kept, inOrder)) {
		return b, n // not worth a copy
	}
	s.Buf = append(slices.Grow(s.Buf[:0], size), b[:BatchHeader]...)
	for _, p := range kept {
		s.Buf = append(s.Buf, b[p.offset:p.offset+p.size]...)
	}
	return s.Buf, uint32(len(kept))
}

func (p opRef) key(batch []byte) []byte {
	key, _, _ := nextString(batch[p.offset+1:])
	return key
}

func (p opRef) hasKeyOf(other opRef, batch []byte) bool {
	return p.abbrev == other.abbrev && bytes.Equal(p.key(batch), other.key(batch))
}

const (
	// maxSortPasses is how often keys are abbreviated again. The rows of a collection begin alike.
	maxSortPasses = 4
	// minRadixOps is the number of operations from which a radix sort beats comparisons.
	minRadixOps = 48
)

// sortByKey is a stable sort. It sorts by abbreviated keys, and then each run of equal ones.
func (s *Sorter) sortByKey(batch []byte, ops []opRef, passes int) {
	compare := func(x, y opRef) int { return bytes.Compare(x.key(batch), y.key(batch)) }
	if slices.IsSortedFunc(ops, compare) { // as are appended rows, and the versions of one row
		return
	}
	if len(ops) < minRadixOps || passes == 0 {
		slices.SortStableFunc(ops, compare)
		return
	}
	abbreviate(batch, ops)
	s.radixSort(ops)
	for len(ops) > 0 {
		n := 1
		for n < len(ops) && ops[n].abbrev == ops[0].abbrev {
			n++
		}
		if n > 1 {
			s.sortByKey(batch, ops[:n], passes-1)
		}
		ops = ops[n:]
	}
}

// abbreviate sets the abbrev of each operation.
func abbreviate(batch []byte, ops []opRef) {
	prefix := ops[0].key(batch)
	for _, p := range ops {
		for key := p.key(batch); !bytes.HasPrefix(key, prefix); {
			prefix = prefix[:len(prefix)-1]
		}
	}
	for i, p := range ops {
		var first [8]byte
		copy(first[:], p.key(batch)[len(prefix):])
		ops[i].abbrev = binary.BigEndian.Uint64(first[:])
	}
}

// radixSort sorts by abbrev with a stable LSD radix sort (Knuth, The Art of Computer Programming 3,
// 5.2.5, algorithm R). It takes a fifth of the time of a comparison sort.
func (s *Sorter) radixSort(ops []opRef) {
	var counts [8][256]uint32
	for _, p := range ops {
		for i := range counts {
			counts[i][byte(p.abbrev>>(8*i))]++
		}
	}
	if cap(s.spare) < len(ops) {
		s.spare = make([]opRef, cap(ops))
	}
	from, to := ops, s.spare[:len(ops)]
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
	copy(ops, from)
}
