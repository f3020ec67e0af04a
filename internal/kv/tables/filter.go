package tables

import (
	"encoding/binary"
	"math/bits"
)

// filter is a Bloom filter in the stored form of [FilterPolicy], which is
//
//	line ... · probes u8 · number of lines u32
//
// A row's bits are all in one line. Pebble's own reader hashes the row again for each table, and
// so also waits for one cache miss after the other.
type filter struct {
	lines  []byte
	count  uint32 // of lines
	probes int
}

const (
	lineBytes    = 64
	trailerBytes = 5
)

// parseFilter returns nil if b has another form.
func parseFilter(b []byte) *filter {
	if len(b) < trailerBytes {
		return nil
	}
	lines, trailer := b[:len(b)-trailerBytes], b[len(b)-trailerBytes:]
	f := &filter{lines: lines, count: binary.LittleEndian.Uint32(trailer[1:]), probes: int(trailer[0])}
	if uint64(len(lines)) != uint64(f.count)*lineBytes || f.probes == 0 {
		return nil
	}
	return f
}

// filterHash is the hash of a row in all filters.
type filterHash uint32

// hashForFilters computes the hash that the format prescribes.
func hashForFilters(row []byte) filterHash {
	const seed, factor = 0xbc9f1d34, 0xc6a4a793
	h, whole := seed^(uint32(len(row))*factor), len(row)&^3
	for i := 0; i < whole; i += 4 {
		h = (h + binary.LittleEndian.Uint32(row[i:])) * factor
		h ^= h >> 16
	}
	if whole == len(row) {
		return filterHash(h)
	}
	for i, b := range row[whole:] {
		h += uint32(int8(b)) << (8 * i) // the last bytes are signed
	}
	h *= factor
	return filterHash(h ^ h>>24)
}

// bit returns a bit of the line of hash, as 0 or 1.
func (f *filter) bit(hash filterHash, at uint32) byte {
	if f.count == 0 {
		return 0
	}
	return f.lines[int(uint32(hash)%f.count)*lineBytes+int(at/8%lineBytes)] >> (at % 8) & 1
}

func (f *filter) mayContain(hash filterHash) bool {
	at, step := uint32(hash), bits.RotateLeft32(uint32(hash), 15)
	for range f.probes {
		if f.bit(hash, at) == 0 {
			return false
		}
		at += step
	}
	return true
}

// ruledOut has a bit for each table of a list, which is set if its filter rules out a row.
type ruledOut uint64

// maxFilters is how many tables of a list have a bit.
const maxFilters = 64

// askFilters first reads one bit of each filter. No branch depends on those, so the processor waits
// for all their cache misses at once. That halves the time for twelve tables.
func askFilters(list []*table, row []byte) (out ruledOut) {
	list = list[:min(len(list), maxFilters)]
	hash := hashForFilters(row)
	for i, t := range list {
		if f := t.filter.Load(); f != nil {
			out |= ruledOut(1-f.bit(hash, uint32(hash))) << i
		}
	}
	for i, t := range list {
		if f := t.filter.Load(); f != nil && !out.has(i) && !f.mayContain(hash) {
			out |= 1 << i
		}
	}
	return out
}

func (r ruledOut) has(i int) bool { return r>>i&1 != 0 }

func (r ruledOut) count() int { return bits.OnesCount64(uint64(r)) }
