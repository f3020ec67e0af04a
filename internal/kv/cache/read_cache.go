package cache

import (
	"encoding/binary"
	"hash/maphash"
	"runtime"
	"sync"
	"sync/atomic"

	"repld/internal/kv/layout"
)

// ReadCache caches the current values of recently read keys, replacing a search of every Pebble
// memtable and level with one lookup. A hit always returns the value as of the latest visible
// commit. Three rules ensure this:
//
//   - The applier calls BeginCommit before a commit becomes visible, and EndCommit afterwards. The
//     first makes the version odd and invalidates the keys that the commit changes. If the commit
//     cannot fail, it updates the cached keys instead, whose new values stay hidden until the end.
//   - A reader calls Version before it reads Pebble. Put caches the result only if that version is
//     even and still current, which it checks under the lock that invalidation takes.
//   - Only reads of the latest state use the cache. Pinned views do not.
//
// Entries are stored in ring buffers, evicted in FIFO order, and indexed by key hash. A key has at
// most one live entry. The memory is outside the Go heap, where it would need a fifth more as
// headroom. Rings and indexes are used from their start, so an unused part costs nothing.
type ReadCache struct {
	seed    maphash.Seed
	version atomic.Uint64 // incremented by BeginCommit and EndCommit, so odd during a commit
	// False if the cache is empty; Put sets it before checking version, so BeginCommit can rely on
	// it.
	used   atomic.Bool
	shards [readCacheShards]readCacheShard
}

const (
	readCacheShards = 16
	// The index grows to 1/readCacheIndexDivisor of the memory, which is one slot per 96 bytes.
	readCacheIndexDivisor = 12
	// An entry may take at most 1/readCacheEntryDivisor of a ring, so that large values do not
	// evict everything else.
	readCacheEntryDivisor = 64
)

type readCacheShard struct {
	sync.Mutex
	index readCacheIndex
	ring  []byte
	// Offset of the next entry, not wrapped; starts at len(ring), so that 0 is never valid.
	head uint64
	// Bytes of ring that were written before the last reset. They stay resident.
	touched int
}

// readCacheBucket fills two adjacent cache lines. At 75% load, one key in a hundred finds its
// bucket full.
type readCacheBucket [readCacheBucketBytes / 8]readCacheSlot

const readCacheBucketBytes = 128

// readCacheSlot locates an entry. It packs 12 bits of the key's hash, the low 12 bits of the
// version of the commit that wrote the entry (0 if a reader did), and a 40-bit offset, counted like
// head. An empty slot is 0.
type readCacheSlot uint64

const (
	readCacheOffsets  = 1 << 40
	readCacheVersions = 1 << 12
)

func newReadCacheSlot(hash, version, at uint64) readCacheSlot {
	return readCacheSlot(hash>>readCacheHashShift<<52 | version%readCacheVersions<<40 | at)
}

// readCacheHashShift skips the low hash bits, which select the shard. The highest bits select the
// bucket.
const readCacheHashShift = 4

func (s readCacheSlot) offset() uint64 { return uint64(s) % readCacheOffsets }

// mayMatch reports whether the slot may belong to a key with this hash.
func (s readCacheSlot) mayMatch(hash uint64) bool {
	return uint64(s)>>52 == hash>>readCacheHashShift%(1<<12)
}

// hidden reports whether the entry belongs to a commit that is not visible yet. The stored version
// wraps every 2,048 commits; a false positive only causes a read from Pebble.
func (s readCacheSlot) hidden(version uint64) bool {
	return version%2 == 1 && uint64(s)/readCacheOffsets%readCacheVersions == version%readCacheVersions
}

// NewReadCache returns a cache of at most limit bytes, of which only the used pages are resident.
// If limit is too small to be useful, it returns nil, which acts as an empty cache.
func NewReadCache(limit int64) *ReadCache {
	each := min(limit/readCacheShards, readCacheOffsets/4)
	if each < 64<<10 {
		return nil
	}
	c := &ReadCache{seed: maphash.MakeSeed()}
	initial, buckets := indexSizes(each / readCacheIndexDivisor / readCacheBucketBytes)
	index := offHeap[readCacheBucket](c, readCacheShards*buckets)
	rings := offHeap[byte](c, readCacheShards*(each-buckets*readCacheBucketBytes))
	for i := range c.shards {
		s := &c.shards[i]
		s.index = readCacheIndex{buckets: index[:initial:buckets], initial: int(initial)}
		index = index[buckets:]
		n := each - buckets*readCacheBucketBytes
		s.ring, rings = rings[:n:n], rings[n:]
		s.head = uint64(n)
	}
	return c
}

// Resize empties the cache and limits it to about limit bytes, at most its initial size. The index
// keeps its capacity. Calls of Resize must not overlap.
func (c *ReadCache) Resize(limit int64) {
	if c == nil {
		return
	}
	for i := range c.shards {
		s := &c.shards[i]
		s.Lock()
		s.touched = s.resident()
		n := int(limit/readCacheShards) - cap(s.index.buckets)*readCacheBucketBytes
		s.ring = s.ring[:min(max(n, 4<<10), cap(s.ring))]
		s.head = uint64(len(s.ring))
		s.reset()
		unused := s.ring[len(s.ring):cap(s.ring)]
		s.Unlock()
		releasePages(unused) // slow if many are resident
	}
	runtime.KeepAlive(c)
}

// Untouched returns the bytes of the cache that take no memory, because they were never used.
func (c *ReadCache) Untouched() (bytes int64) {
	if c == nil {
		return 0
	}
	for i := range c.shards {
		s := &c.shards[i]
		s.Lock()
		bytes += int64(len(s.ring) - s.resident())
		s.Unlock()
	}
	return bytes
}

// resident returns the bytes of the ring that were ever written. The shard must be locked.
func (s *readCacheShard) resident() int {
	written := int(s.head) - len(s.ring)
	return min(max(s.touched, written), len(s.ring))
}

// reset empties the shard in constant time. The shard must be locked.
func (s *readCacheShard) reset() {
	s.touched = s.resident()
	s.index.reset()
	s.head = uint64(len(s.ring))
}

func (c *ReadCache) find(in layout.KeyspaceID, key []byte) (s *readCacheShard, hash uint64) {
	hash = in.Salt(maphash.Bytes(c.seed, key))
	return &c.shards[hash%readCacheShards], hash
}

// readCacheEntry is a decoded ring entry. Its encoding is:
//
//	uvarint  4 × key length, + 1 if it expires, + 2 unless it is a string in keyspace 0
//	uvarint  value length
//	u64      expiry time, if it expires
//	u8       type + 8 × keyspace, unless it is a string in keyspace 0
//	bytes    key, then value
type readCacheEntry struct {
	key, value []byte
	typ        layout.Type
	space      layout.KeyspaceID
	expireAt   int64
	size       int // total encoded size
}

// entry returns the entry of a slot, or false if it has been overwritten. The shard must be locked.
func (s *readCacheShard) entry(slot readCacheSlot) (e readCacheEntry, ok bool) {
	if slot == 0 || s.head-slot.offset() > uint64(len(s.ring)) {
		return e, false
	}
	b := s.ring[slot.offset()%uint64(len(s.ring)):]
	k, n := binary.Uvarint(b)
	v, m := binary.Uvarint(b[n:])
	n += m
	if k%2 == 1 {
		e.expireAt = int64(binary.LittleEndian.Uint64(b[n:]))
		n += 8
	}
	e.typ = layout.TypeString
	if k&2 != 0 {
		e.typ, e.space = layout.Type(b[n]%8), layout.KeyspaceID(b[n]/8)
		n++
	}
	k = k/4 + uint64(n)
	e.size = int(k + v)
	e.key, e.value = b[n:k], b[k:e.size]
	return e, true
}

// lookup returns the slot and entry of key. The slot is nil if key is not cached. The shard must be
// locked.
func (s *readCacheShard) lookup(in layout.KeyspaceID, key []byte, hash uint64) (slot *readCacheSlot, e readCacheEntry) {
	b := s.index.bucket(hash)
	for i := range b {
		if !b[i].mayMatch(hash) {
			continue
		}
		var ok bool
		if e, ok = s.entry(b[i]); ok && e.space == in && string(e.key) == string(key) {
			return &b[i], e
		}
	}
	return nil, e
}

// Get returns the cached entry of key, with its value appended to buf. known is false on a miss.
func (c *ReadCache) Get(in layout.KeyspaceID, key, buf []byte) (e layout.Entry, known bool) {
	if c == nil || !c.used.Load() {
		return layout.Entry{}, false
	}
	s, hash := c.find(in, key)
	s.Lock()
	defer s.Unlock()
	slot, kept := s.lookup(in, key, hash)
	if slot == nil || slot.hidden(c.version.Load()) {
		return layout.Entry{}, false
	}
	e = layout.Entry{Type: kept.typ, Value: append(buf, kept.value...), ExpireAt: kept.expireAt}
	if e.Type != layout.TypeString {
		_ = e.ParseCollectionHeader(e.Value) // validated before it was cached
	}
	return e, true
}

// Put caches the entry of key. version must have been obtained before the entry was read.
func (c *ReadCache) Put(in layout.KeyspaceID, key []byte, e layout.Entry, version uint64) {
	if c == nil || version%2 != 0 {
		return
	}
	s, hash := c.find(in, key)
	s.Lock()
	defer s.Unlock()
	if !s.fits(key, e) {
		return
	}
	if !c.used.Load() {
		c.used.Store(true)
	}
	if c.version.Load() != version {
		return
	}
	to, _ := s.lookup(in, key, hash) // another reader may have added it
	if to == nil {
		s.index.grow(func(slot readCacheSlot) (uint64, bool) {
			kept, ok := s.entry(slot)
			_, hash := c.find(kept.space, kept.key)
			return hash, ok
		})
		b := s.index.bucket(hash)
		to = &b[0]
		for i := range b {
			if b[i].offset() < to.offset() {
				to = &b[i]
			}
		}
	}
	s.write(to, hash, 0, in, key, e)
}

func (s *readCacheShard) fits(key []byte, e layout.Entry) bool {
	return len(key)+len(e.Value) <= len(s.ring)/readCacheEntryDivisor
}

// write stores an entry in the ring and points slot at it. It overwrites the slot's previous entry
// if the size is the same, so that keys competing for a full bucket do not evict others. The shard
// must be locked.
func (s *readCacheShard) write(slot *readCacheSlot, hash, version uint64, in layout.KeyspaceID, key []byte, e layout.Entry) {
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
	at := slot.offset()
	if old, ok := s.entry(*slot); !ok || old.size != size {
		if rest := n - s.head%n; rest < uint64(size) {
			s.head += rest
		}
		if s.head >= readCacheOffsets-n { // the offset would overflow, so empty the shard
			clear(s.index.buckets) // keeps its size, because slot points into it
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

// Version returns the version to pass to Put. Call it before reading Pebble.
func (c *ReadCache) Version() uint64 {
	if c == nil {
		return 0
	}
	return c.version.Load()
}

// BeginCommit invalidates the keys changed by ops, the operations of a Pebble batch, and disables
// Put until EndCommit. If sure is true, ops are guaranteed to be visible by EndCommit, and cached
// keys that they set are updated instead. Only the applier calls BeginCommit.
func (c *ReadCache) BeginCommit(ops []byte, sure bool) {
	if c == nil {
		return
	}
	version := c.version.Add(1)
	for len(ops) > 0 && c.used.Load() {
		op, rest, err := layout.NextOperation(ops)
		switch {
		case err == nil && op.Kind == layout.KindRangeDelete && layout.RowClass(op.Key[0]) == layout.RowCollection:
			// These rows are already unreachable.
		case err != nil || op.Kind == layout.KindRangeDelete:
			c.invalidateAll()
			return
		case layout.RowClass(op.Key[0]) == layout.RowKey || layout.RowClass(op.Key[0]) == layout.RowOtherKey:
			c.updateOrInvalidate(op, version, sure)
		}
		ops = rest
	}
}

// EndCommit is called when the commit is visible, or has failed.
func (c *ReadCache) EndCommit() {
	if c != nil {
		c.version.Add(1)
	}
}

// updateOrInvalidate invalidates the key of op or, if sure is true, updates its cached value.
func (c *ReadCache) updateOrInvalidate(op layout.Operation, version uint64, sure bool) {
	in, key := layout.SplitKeyRow(op.Key)
	s, hash := c.find(in, key)
	s.Lock()
	defer s.Unlock()
	slot, _ := s.lookup(in, key, hash)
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

func (c *ReadCache) invalidateAll() {
	c.used.Store(false) // anything cached from now on is read after this commit
	for i := range c.shards {
		s := &c.shards[i]
		s.Lock()
		s.reset()
		s.Unlock()
	}
}
