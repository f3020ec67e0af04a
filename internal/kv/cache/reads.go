package cache

import (
	"encoding/binary"
	"hash/maphash"
	"math/bits"
	"sync"
	"sync/atomic"

	"repld/internal/kv/layout"
)

// Reads keeps what lately read keys hold in the newest state, so that a read of one costs a lookup here instead of one in each memtable and level of
// Pebble. Its invariant: what it answers for a key is what the newest visible commit left there. Three rules keep it:
//
//   - the applier calls begin before a commit becomes visible, which makes the version odd, then forgets the keys that the commit touches, and calls end
//     after it. If the commit is sure, known keys get their new values instead, which are hidden until end;
//   - a reader notes the version before it reads Pebble and keeps what it found only if that version was even and still is the present one, looked at under
//     the lock under which keys are forgotten;
//   - only reads of the newest state use it: those of a pinned view do not.
//
// Entries are kept in rings, so the first in are the first out, and are found by a hash of the key. A key has at most one that lives. All of it is outside Go's heap, which would keep room for a
// fifth more beside it.
type Reads struct {
	seed    maphash.Seed
	version atomic.Uint64 // commits begun and commits ended: odd during one
	used    atomic.Bool   // something was kept since everything was forgotten; set before version is looked at, so that begin may trust it
	shards  [readCacheShards]readCacheShard
}

const (
	readCacheShards = 16
	// readCacheIndex is the part of the memory that the index takes, as a divisor: there is room for a slot for each 96 bytes.
	readCacheIndex = 12
	// readCacheLargest is the part of a ring that one entry may take, as a divisor: large values must not drive everything else out.
	readCacheLargest = 64
)

type readCacheShard struct {
	sync.Mutex
	index []readCacheBucket
	ring  []byte
	head  uint64 // where the next entry goes, counted on over all rounds of the ring; the ring's length at first, so that 0 is nowhere
}

// readCacheBucket is two neighbouring cache lines. While a quarter of all slots is free, one of a hundred keys finds none.
type readCacheBucket [readCacheBucketBytes / 8]readCacheSlot

const readCacheBucketBytes = 128

// readCacheSlot tells where a key's entry is: 12 bits of the key's hash, the lower 12 bits of the version in which a commit wrote it (0 if a reader did), and 40 of its place, counted as head. 0: empty.
type readCacheSlot uint64

const (
	readCachePlaces   = 1 << 40
	readCacheVersions = 1 << 12
)

func newReadCacheSlot(hash, version, at uint64) readCacheSlot {
	return readCacheSlot(hash>>readCacheHashShift<<52 | version%readCacheVersions<<40 | at)
}

// readCacheHashShift: the bits below choose the shard, and the highest the bucket.
const readCacheHashShift = 4

func (s readCacheSlot) at() uint64 { return uint64(s) % readCachePlaces }

// may reports whether the slot can be of a key with this hash.
func (s readCacheSlot) may(hash uint64) bool {
	return uint64(s)>>52 == hash>>readCacheHashShift%(1<<12)
}

// hidden reports whether the entry is of a commit that is not visible yet. After 2,048 others it may be taken for one, and is looked for in Pebble.
func (s readCacheSlot) hidden(version uint64) bool {
	return version%2 == 1 && uint64(s)/readCachePlaces%readCacheVersions == version%readCacheVersions
}

// NewReads takes at most limit bytes, of which only what is used is resident; nil, which is always empty, if that is too little to be of use.
func NewReads(limit int64) *Reads {
	each := min(limit/readCacheShards, readCachePlaces/4)
	if each < 64<<10 {
		return nil
	}
	c := &Reads{seed: maphash.MakeSeed()}
	buckets := each / readCacheIndex / readCacheBucketBytes
	index := offHeap[readCacheBucket](c, readCacheShards*buckets)
	rings := offHeap[byte](c, readCacheShards*(each-buckets*readCacheBucketBytes))
	for i := range c.shards {
		s := &c.shards[i]
		s.index, index = index[:buckets], index[buckets:]
		n := each - buckets*readCacheBucketBytes
		s.ring, rings = rings[:n:n], rings[n:]
		s.head = uint64(n)
	}
	return c
}

func (c *Reads) find(in layout.Space, key []byte) (s *readCacheShard, b *readCacheBucket, hash uint64) {
	hash = in.Salt(maphash.Bytes(c.seed, key))
	s = &c.shards[hash%readCacheShards]
	at, _ := bits.Mul64(hash, uint64(len(s.index)))
	return s, &s.index[at], hash
}

// readCacheEntry is what stands in a ring: uvarint 4 × length of the key, + 1 if it expires, + 2 if it is no string of space 0; uvarint length of the value; if it expires, when, u64; if it is no
// string of space 0, its type + 8 × space, u8; key; value.
type readCacheEntry struct {
	key, value []byte
	typ        layout.Type
	space      layout.Space
	expireAt   int64
	size       int // of all
}

// entry returns the entry of a slot; false if the ring has overwritten it. The shard is locked.
func (s *readCacheShard) entry(slot readCacheSlot) (e readCacheEntry, ok bool) {
	if slot == 0 || s.head-slot.at() > uint64(len(s.ring)) {
		return e, false
	}
	b := s.ring[slot.at()%uint64(len(s.ring)):]
	k, n := binary.Uvarint(b)
	v, m := binary.Uvarint(b[n:])
	n += m
	if k%2 == 1 {
		e.expireAt = int64(binary.LittleEndian.Uint64(b[n:]))
		n += 8
	}
	e.typ = layout.TypeString
	if k&2 != 0 {
		e.typ, e.space = layout.Type(b[n]%8), layout.Space(b[n]/8)
		n++
	}
	k = k/4 + uint64(n)
	e.size = int(k + v)
	e.key, e.value = b[n:k], b[k:e.size]
	return e, true
}

// of returns key's slot in its bucket, nil if it has none, and its entry. The shard is locked.
func (s *readCacheShard) of(in layout.Space, key []byte, b *readCacheBucket, hash uint64) (slot *readCacheSlot, e readCacheEntry) {
	for i := range b {
		if !b[i].may(hash) {
			continue
		}
		var ok bool
		if e, ok = s.entry(b[i]); ok && e.space == in && string(e.key) == string(key) {
			return &b[i], e
		}
	}
	return nil, e
}

// Get appends key's value to buf and returns what it holds. known is false for a key that the cache does not have.
func (c *Reads) Get(in layout.Space, key, buf []byte) (e layout.Entry, known bool) {
	if c == nil {
		return layout.Entry{}, false
	}
	s, b, hash := c.find(in, key)
	s.Lock()
	defer s.Unlock()
	slot, kept := s.of(in, key, b, hash)
	if slot == nil || slot.hidden(c.version.Load()) {
		return layout.Entry{}, false
	}
	e = layout.Entry{Type: kept.typ, Value: append(buf, kept.value...), ExpireAt: kept.expireAt}
	if e.Type != layout.TypeString {
		_ = e.ReadBody(e.Value) // it was checked before it was kept
	}
	return e, true
}

// Put keeps what key holds, which was read after version was noted.
func (c *Reads) Put(in layout.Space, key []byte, e layout.Entry, version uint64) {
	if c == nil || version%2 != 0 {
		return
	}
	s, b, hash := c.find(in, key)
	if !s.fits(key, e) {
		return
	}
	s.Lock()
	defer s.Unlock()
	if !c.used.Load() {
		c.used.Store(true)
	}
	if c.version.Load() != version {
		return
	}
	to, _ := s.of(in, key, b, hash) // another reader was faster
	if to == nil {
		to = &b[0]
		for i := range b {
			if b[i].at() < to.at() {
				to = &b[i]
			}
		}
	}
	s.write(to, hash, 0, in, key, e)
}

func (s *readCacheShard) fits(key []byte, e layout.Entry) bool {
	return len(key)+len(e.Value) <= len(s.ring)/readCacheLargest
}

// write puts an entry into slot and into the ring, in the place of what the slot had if that is as long: keys that share a full bucket do not drive others out. The shard is locked.
func (s *readCacheShard) write(slot *readCacheSlot, hash, version uint64, in layout.Space, key []byte, e layout.Entry) {
	var buf [2*binary.MaxVarintLen64 + 9]byte
	head := binary.AppendUvarint(buf[:0], 4*uint64(len(key)))
	if e.ExpireAt != 0 {
		head[0]++
	}
	plain := e.Type == layout.TypeString && in == 0
	if !plain {
		head[0] += 2
	}
	head = binary.AppendUvarint(head, uint64(len(e.Value)))
	if e.ExpireAt != 0 {
		head = binary.LittleEndian.AppendUint64(head, uint64(e.ExpireAt))
	}
	if !plain {
		head = append(head, byte(e.Type)+8*byte(in))
	}
	n, size := uint64(len(s.ring)), len(head)+len(key)+len(e.Value)
	at := slot.at()
	if old, ok := s.entry(*slot); !ok || old.size != size {
		if rest := n - s.head%n; rest < uint64(size) {
			s.head += rest
		}
		if s.head >= readCachePlaces-n { // counted to the end: begin anew, with nothing
			clear(s.index)
			s.head = n
		}
		at = s.head
		s.head += uint64(size)
	}
	*slot = newReadCacheSlot(hash, version, at)
	w := s.ring[at%n:]
	w = w[copy(w, head):]
	w = w[copy(w, key):]
	copy(w, e.Value)
}

// Now is the version to be noted before a read of Pebble.
func (c *Reads) Now() uint64 {
	if c == nil {
		return 0
	}
	return c.version.Load()
}

// Begin forgets the keys that ops, the operations of a Pebble batch, touch, and keeps nothing that is read until end. With sure, ops will be visible at end: known keys that they set get their new values. The applier calls it.
func (c *Reads) Begin(ops []byte, sure bool) {
	if c == nil {
		return
	}
	version := c.version.Add(1)
	for len(ops) > 0 && c.used.Load() {
		op, rest, err := layout.NextOperation(ops)
		switch {
		case err == nil && op.Kind == layout.KindRangeDelete && layout.Row(op.Key[0]) == layout.RowCollection: // nobody can name these rows
		case err != nil || op.Kind == layout.KindRangeDelete:
			c.forgetAll()
			return
		case layout.Row(op.Key[0]) == layout.RowKey || layout.Row(op.Key[0]) == layout.RowOtherKey:
			c.replace(op, version, sure)
		}
		ops = rest
	}
}

// End is called when the commit is visible, or has failed.
func (c *Reads) End() {
	if c != nil {
		c.version.Add(1)
	}
}

// replace forgets the key of op, or with sure puts its new value in the place of the old one.
func (c *Reads) replace(op layout.Operation, version uint64, sure bool) {
	in, key := layout.SplitKeyRow(op.Key)
	s, b, hash := c.find(in, key)
	s.Lock()
	defer s.Unlock()
	slot, _ := s.of(in, key, b, hash)
	if slot == nil {
		return
	}
	if sure && op.Kind == layout.KindSet {
		if e, err := layout.DecodeMeta(op.Value); err == nil && s.fits(key, e) {
			s.write(slot, hash, version, in, key, e)
			return
		}
	}
	*slot = 0
}

func (c *Reads) forgetAll() {
	c.used.Store(false) // what is kept from now on is of after this commit
	for i := range c.shards {
		s := &c.shards[i]
		s.Lock()
		clear(s.index)
		s.Unlock()
	}
}
