package cache

import (
	"encoding/binary"
	"math/bits"

	"repld/internal/kv/layout"
)

// readCacheEntry is an entry of a shard's ring. The methods in this file need the shard's lock.
// The encoding is:
//
//	uvarint  2 × key length, + 1 if the row is present
//	uvarint  value length
//	bytes    key, then value
type readCacheEntry struct {
	key, value []byte
	present    bool
}

// space returns the bytes of the ring that the entry takes. A collection's row gets up to an eighth
// more than it needs, so that an index node, whose size changes with most writes, stays in place.
func (e readCacheEntry) space() uint64 {
	keyLen, valueLen := uint64(len(e.key)), uint64(len(e.value))
	size := uvarintLen(2*keyLen) + uvarintLen(valueLen) + keyLen + valueLen
	if layout.RowClass(e.key[0]) == layout.RowCollection {
		size |= 1<<bits.Len64(size/16) - 1
	}
	return size
}

func uvarintLen(n uint64) uint64 { return uint64(bits.Len64(n|1)+6) / 7 }

func (s *readCacheShard) fits(e readCacheEntry) bool {
	return len(e.key)+len(e.value) <= len(s.ring)/readCacheEntryDivisor
}

func (s *readCacheShard) sweptAt(row []byte) *uint64 {
	id, _, _ := layout.SplitRowKey(row)
	return &s.swept[id%sweepClasses]
}

func (s *readCacheShard) evictsSoon(slot readCacheSlot) bool {
	n := uint64(len(s.ring))
	return s.head-slot.offset() > n-n/readCacheRenewalDivisor && s.head >= 2*n
}

// entry returns the entry of a slot, or false if it has been overwritten or swept.
func (s *readCacheShard) entry(slot readCacheSlot) (e readCacheEntry, ok bool) {
	if slot == 0 || s.head-slot.offset() > uint64(len(s.ring)) {
		return e, false
	}
	b := s.ring[slot.offset()%uint64(len(s.ring)):]
	k, n := binary.Uvarint(b)
	v, m := binary.Uvarint(b[n:])
	b = b[n+m:]
	e = readCacheEntry{key: b[:k/2], value: b[k/2:][:v], present: k%2 == 1}
	return e, layout.RowClass(b[0]) != layout.RowCollection || slot.offset() >= *s.sweptAt(e.key)
}

// lookup returns the slot and entry of key. The slot is nil if key is not cached.
func (s *readCacheShard) lookup(key []byte, hash uint64) (*readCacheSlot, readCacheEntry) {
	b := s.index.bucket(hash)
	for i := range b {
		if !b[i].mayMatch(hash) {
			continue
		}
		if e, ok := s.entry(b[i]); ok && string(e.key) == string(key) {
			return &b[i], e
		}
	}
	return nil, readCacheEntry{}
}

// write stores an entry in the ring and points slot at it. It overwrites the slot's previous entry
// if that takes the same space, so that keys competing for a full bucket do not evict others.
func (s *readCacheShard) write(slot *readCacheSlot, hash, version uint64, e readCacheEntry) {
	n, size := uint64(len(s.ring)), e.space()
	at := slot.offset()
	if old, ok := s.entry(*slot); !ok || old.space() != size {
		if rest := n - s.head%n; rest < size {
			s.head += rest
		}
		if s.head >= readCacheOffsets-n { // the offset would overflow, so empty the shard
			clear(s.index.buckets) // keeps its size, because slot points into it
			clear(s.swept[:])
			s.head = n
		}
		at = s.head
		s.head += size
	}
	*slot = newReadCacheSlot(hash, version, at)
	head := 2 * uint64(len(e.key))
	if e.present {
		head++
	}
	w := s.ring[at%n:]
	w = w[binary.PutUvarint(w, head):]
	w = w[binary.PutUvarint(w, uint64(len(e.value))):]
	w = w[copy(w, e.key):]
	copy(w, e.value)
}
