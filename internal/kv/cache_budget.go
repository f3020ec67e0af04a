package kv

import (
	"sync"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2"

	"repld/internal/base/membudget"
)

// CacheBytes is divided into equal shares. The ReadCache gets as many as possible: it serves all
// types, in a fraction of Pebble's time, and spends no memory on neighboring rows. The others are
// block shares. They hold the filters and indexes of the tables, without which a lookup would read
// several blocks, and their number grows with these. What they leave is Pebble's block cache, which
// serves the scans that the ReadCache cannot.
const (
	cacheShares       = 6
	maxBlockShares    = cacheShares - 1
	maxMetadataShares = maxBlockShares - 1
)

func (o *Options) cacheShare() int64 { return o.CacheBytes / cacheShares }

func readCacheShares(blockShares int64) int64 { return cacheShares - blockShares }

// blockSharesFor returns the block shares for the given bytes of filters and indexes, and for at
// least two thirds of a share of other blocks. Their number falls late, because each change empties
// the ReadCache.
func (o *Options) blockSharesFor(metadata, current int64) int64 {
	share := max(o.cacheShare(), 1)
	needed := func(bytes int64) int64 { return min(1+(bytes+2*share/3)/share, maxBlockShares) }
	return max(needed(metadata), min(needed(2*metadata), current))
}

// blockCache is a Pebble cache whose size can change.
type blockCache struct {
	*pebble.Cache
	share   int64
	shares  int64
	release func() // ends the reservation of what Pebble must not use
}

func newBlockCache(o Options) *blockCache {
	// Pebble charges memtables (active, recycled and queued) to its cache.
	c := &blockCache{Cache: pebble.NewCache(maxBlockShares*o.cacheShare() + 2*o.MemTableBytes), share: o.cacheShare(), release: func() {}}
	c.resize(1, 0)
	return c
}

func (c *blockCache) resize(shares, metadata int64) {
	c.release()
	metadata = min(metadata, maxMetadataShares*c.share)
	c.shares, c.release = shares, c.Reserve(int((maxBlockShares-shares)*c.share+metadata))
}

func (o *Options) metaCacheBytes() int64 {
	return min(o.CacheBytes/metaCacheDivisor, maxMetaCacheBytes)
}

// cacheCharges is what a Store takes from Options.Memory.
type cacheCharges struct {
	account         *membudget.Account
	offHeap, onHeap membudget.Charge
	malloc          bool // see pebbleUsesMalloc
}

func newCacheCharges(o *Options) cacheCharges {
	a := o.Memory.Open(nil)
	c := cacheCharges{account: a, offHeap: a.NewCharge(membudget.ReadCaches), onHeap: a.NewCharge(membudget.BlockCaches)}
	c.malloc = pebbleUsesMalloc
	c.divide(o, 1, 0)
	return c
}

// divide charges the caches for so many block shares, and bytes of filters and indexes. It includes
// the MetaCache in every role, so that a promotion takes nothing from the clients.
func (c *cacheCharges) divide(o *Options, blockShares, metadata int64) {
	all := o.CacheBytes + 2*o.MemTableBytes
	onHeap := all - readCacheShares(blockShares)*o.cacheShare()
	if c.malloc {
		onHeap = min(onHeap, metadata) &^ (membudget.Unit - 1)
	}
	c.onHeap.Set(min(int(onHeap), c.onHeap.Bytes())) // the shares that move must not count twice
	c.offHeap.Set(int(all - onHeap + o.metaCacheBytes()))
	c.onHeap.Set(int(onHeap))
}

// warmState is the state of Store.Warm.
type warmState struct {
	sync.Mutex // guards engine.blocks and charges
	charges    cacheCharges
	current    atomic.Bool // no table was written since the last call
}

// Warm prepares the state for reads: it opens all tables, loads their filters and indexes, and
// adapts the boundaries of new tables to their size. A node calls it regularly in every role, so
// that a standby is prepared when it is promoted. It does nothing if the tables have not changed.
func (s *Store) Warm() error {
	if s.warm.current.Swap(true) {
		return nil
	}
	if err := s.acquire(); err != nil {
		return err
	}
	defer s.release()
	tables, err := s.listTables()
	if err != nil {
		return err
	}
	s.warm.Lock()
	s.boundaries.Update(tables)
	s.warm.Unlock()
	return s.refreshTables()
}

// divideCache makes room for the given bytes of filters and indexes.
func (s *Store) divideCache(metadata int64) {
	s.warm.Lock()
	defer s.warm.Unlock()
	blocks := engineOf(s).blocks
	shares := s.o.blockSharesFor(metadata, blocks.shares)
	if shares != blocks.shares {
		s.readCache.Resize(readCacheShares(shares) * s.o.cacheShare())
	}
	s.warm.charges.divide(&s.o, shares, metadata)
	blocks.resize(shares, metadata)
}
