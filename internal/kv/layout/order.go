package layout

import (
	"bytes"
	"encoding/binary"
	"slices"
)

// BatchHeader is that of Pebble's batches: sequence number u64 (0), number of operations u32.
const BatchHeader = 12

// Sorter brings the operations of a batch into the order of their keys: Pebble finds the place of a key in its memtable from the place of the one before, in fewer steps the nearer they are.
type Sorter struct {
	ops   []place
	spare []place // as long, to sort into
	Buf   []byte
}

type place struct {
	first uint64 // bytes of the key behind what all keys begin with, which decide most comparisons
	at    uint32 // of the operation in the batch
	size  uint32
}

// sortFrom is the least number of operations that is worth it: with 500 of a million keys the neighbours are too far away, with 4000 it saves a quarter of the time (BenchmarkApply).
const sortFrom = 1024

// keepPlaces is the most operations whose places keep their memory for the next batch.
const keepPlaces = 128 << 10

// systemRows is room for what a batch is given besides (Store.write).
const systemRows = 64

// Sort returns a batch with the operations of b, n of them behind room for a header, in the order of their keys: the newest one of each key, the others have no effect. What removes a range, and so must keep its place, leaves
// all as it is. The result is b itself, or valid until the next call. It also returns the number of operations.
func (s *Sorter) Sort(b []byte, n uint32) ([]byte, uint32) {
	if n < sortFrom {
		return b, n
	}
	if cap(s.ops) < int(n) {
		s.ops = make([]place, 0, n)
	}
	s.ops = s.ops[:0]
	defer func() {
		if cap(s.ops) > keepPlaces {
			s.ops, s.spare = nil, nil
		}
	}()
	var one []byte // of the keys
	same := 0      // bytes that all keys begin with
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
		s.ops = append(s.ops, place{at: uint32(len(b) - len(rest)), size: uint32(len(rest) - len(after))})
		rest = after
	}
	key := func(p place) []byte {
		key, _, _ := nextString(b[p.at+1:])
		return key
	}
	for i, p := range s.ops {
		var first [8]byte
		copy(first[:], key(p)[same:])
		s.ops[i].first = binary.BigEndian.Uint64(first[:])
	}
	s.radix()
	for rest := s.ops; len(rest) > 0; {
		n := 1
		for n < len(rest) && rest[n].first == rest[0].first {
			n++
		}
		if n > 1 {
			slices.SortStableFunc(rest[:n], func(a, b place) int { return bytes.Compare(key(a), key(b)) })
		}
		rest = rest[n:]
	}
	if cap(s.Buf) < len(b) {
		s.Buf = make([]byte, 0, len(b)+systemRows)
	}
	s.Buf = append(s.Buf[:0], b[:BatchHeader]...)
	left := uint32(0)
	for i, p := range s.ops {
		if i+1 < len(s.ops) && s.ops[i+1].first == p.first && bytes.Equal(key(p), key(s.ops[i+1])) {
			continue
		}
		s.Buf = append(s.Buf, b[p.at:p.at+p.size]...)
		left++
	}
	return s.Buf, left
}

// radix sorts by first, its last byte first; what is equal keeps its order (Knuth, The Art of Computer Programming 3, 5.2.5, algorithm R). It takes a fifth of the time of a sort by comparison.
func (s *Sorter) radix() {
	var counts [8][256]uint32
	for _, p := range s.ops {
		for i := range counts {
			counts[i][byte(p.first>>(8*i))]++
		}
	}
	if cap(s.spare) < len(s.ops) {
		s.spare = make([]place, cap(s.ops))
	}
	from, to := s.ops, s.spare[:len(s.ops)]
	for i := range counts {
		places := &counts[i]
		if places[byte(from[0].first>>(8*i))] == uint32(len(from)) {
			continue // all have the same byte there
		}
		next := uint32(0)
		for b, n := range places {
			places[b], next = next, next+n
		}
		for _, p := range from {
			b := byte(p.first >> (8 * i))
			to[places[b]] = p
			places[b]++
		}
		from, to = to, from
	}
	s.ops, s.spare = from, to
}
