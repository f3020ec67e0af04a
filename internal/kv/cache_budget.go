package kv

import (
	"sync"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2"

	"repld/internal/base/membudget"
)

// CacheBytes is divided into equal shares. The ReadCache gets as many as possible: it serves a hit
// in a fraction of Pebble's time and spends no memory on neighboring keys. But the block cache must
// hold the indexes and filters of all tables, or each lookup would read several blocks. As the
// tables grow, it therefore takes shares from the ReadCache:
//
//	block cache   1   2   3   4
//	ReadCache     5   3   2   1
//	key filter    0   1   1   1   (a small state's filter is not counted)
const (
	cacheShares    = 6
	maxBlockShares = 4
)

func (o *Options) cacheShare() int64 { return o.CacheBytes / cacheShares }

func readCacheShares(blockShares int64) int64 {
	if blockShares == 1 {
		return cacheShares - 1
	}
	return cacheShares - 1 - blockShares
}

// blockSharesFor returns the shares for a block cache that has current shares and must hold the
// given bytes of indexes and filters. It shrinks late, because each change empties the ReadCache.
func (o *Options) blockSharesFor(metadata, current int64) int64 {
	needed := min(1+metadata*3/2/max(o.cacheShare(), 1), maxBlockShares)
	if needed > current || 4*metadata < (current-1)*o.cacheShare() {
		return needed
	}
	return current
}

// blockCache is a Pebble cache whose size can change.
type blockCache struct {
	*pebble.Cache
	share   int64
	shares  int64
	release func() // ends the reservation of the unused shares
}

func newBlockCache(o Options) *blockCache {
	// Pebble charges memtables (active, recycled and queued) to its cache.
	c := &blockCache{Cache: pebble.NewCache(maxBlockShares*o.cacheShare() + 2*o.MemTableBytes), share: o.cacheShare(), release: func() {}}
	c.resize(1)
	return c
}

func (c *blockCache) resize(shares int64) {
	c.release()
	c.shares, c.release = shares, c.Reserve(int((maxBlockShares-shares)*c.share))
}

func (o *Options) metaCacheBytes() int64 {
	return min(o.CacheBytes/metaCacheDivisor, maxMetaCacheBytes)
}

// cacheCharges is what a Store takes from Options.Memory.
type cacheCharges struct {
	account         *membudget.Account
	offHeap, onHeap membudget.Charge
}

func newCacheCharges(o *Options) cacheCharges {
	a := o.Memory.Open(nil)
	c := cacheCharges{account: a, offHeap: a.NewCharge(membudget.ReadCaches), onHeap: a.NewCharge(membudget.BlockCaches)}
	c.divide(o, 1)
	return c
}

// divide charges the caches for a block cache of so many shares. It includes the MetaCache in every
// role, so that a promotion takes nothing from the clients.
func (c *cacheCharges) divide(o *Options, blockShares int64) {
	reads := readCacheShares(blockShares) * o.cacheShare()
	onHeap := int(o.CacheBytes - reads + 2*o.MemTableBytes)
	c.onHeap.Set(min(onHeap, c.onHeap.Bytes())) // the shares that move must not count twice
	c.offHeap.Set(int(reads + o.metaCacheBytes()))
	c.onHeap.Set(onHeap)
}

// warmState is the state of Store.Warm.
type warmState struct {
	sync.Mutex // guards Store.blocks and charges
	charges    cacheCharges
	current    atomic.Bool // no table was written since the last call
}

// Warm prepares the state for reads: it opens all tables, adapts the caches and the boundaries of
// new tables to their size, and has the key filter built. A node calls it regularly in every role,
// so that a standby is prepared when it is promoted. It does nothing if the tables have not
// changed.
func (s *Store) Warm() error {
	if s.warm.current.Swap(true) {
		return nil
	}
	if err := s.acquire(); err != nil {
		return err
	}
	defer s.release()
	s.maintainKeyFilter()
	tables, err := s.listTables()
	if err != nil {
		return err
	}
	var metadata int64
	for _, t := range tables {
		metadata += t.MetadataBytes
	}
	s.warm.Lock()
	defer s.warm.Unlock()
	s.boundaries.Update(tables)
	if shares := s.o.blockSharesFor(metadata, s.blocks.shares); shares != s.blocks.shares {
		s.readCache.Resize(readCacheShares(shares) * s.o.cacheShare())
		s.blocks.resize(shares)
		s.warm.charges.divide(&s.o, shares)
	}
	return nil
}
