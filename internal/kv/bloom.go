package kv

import (
	"bytes"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2"

	"repld/internal/base/maxprocs"
	"repld/internal/kv/cache"
	"repld/internal/kv/layout"
)

const (
	// filterMinKeys is the number of keys from which a state always has a key filter. A smaller
	// state gets one when it is asked for many missing keys.
	filterMinKeys = 128 << 10
	// A new filter has room to grow: it is replaced when it is down to filterFullBits per key.
	filterNewBits  = 40
	filterFullBits = 10
	// With fewer bits per key than filterUselessBits, a filter is not worth a scan.
	filterUselessBits = 3
)

// keyFilter is a store's cache.KeyFilter, with the state that decides when to rebuild it.
type keyFilter struct {
	cache.KeyFilter
	minKeys        int64
	falsePositives atomic.Int64 // since the last rebuild
	rebuilding     atomic.Bool
}

// addOps adds the keys that the operations of a batch set.
func (f *keyFilter) addOps(ops []byte) {
	for row := range layout.SetKeys(ops) {
		if c := layout.RowClass(row[0]); c == layout.RowKey || c == layout.RowOtherKey {
			f.Add(row)
		}
	}
}

// recordFalsePositive counts a search of Pebble for a missing key.
func (s *Store) recordFalsePositive() {
	if s.keyFilter.falsePositives.Add(1)%(s.keyFilter.minKeys/16) == 0 {
		s.maintainKeyFilter()
	}
}

// maintainKeyFilter starts a rebuild if the keys have outgrown the filter, or if its false
// positives have cost more than a scan of all keys.
func (s *Store) maintainKeyFilter() {
	f, keys := &s.keyFilter, int64(0)
	for _, n := range s.keyCounts() {
		keys += n
	}
	size := min(max(keys, f.minKeys)*filterNewBits/8, s.o.cacheShare()) &^ 7
	outgrown := keys >= f.minKeys && 8*f.Bytes() < keys*filterFullBits && f.Bytes() < size
	stale := f.falsePositives.Load() >= max(keys/2, f.minKeys/16)
	if !outgrown && !stale || 8*size < keys*filterUselessBits || f.rebuilding.Swap(true) {
		return
	}
	go func() {
		_ = f.Rebuild(size, s.walkKeys) // the state is closed, or reports its own failure
		f.falsePositives.Store(0)
		f.rebuilding.Store(false)
	}()
}

// walkKeys calls found for every meta row that is in Pebble once the commit in progress has
// ended. Writes continue meanwhile.
func (s *Store) walkKeys(found func(row []byte)) error {
	defer maxprocs.BeginBusy()()
	if err := s.lockApply(); err != nil {
		return err
	}
	err := s.awaitDrained()
	s.apply.Unlock()
	for _, class := range []layout.RowClass{layout.RowKey, layout.RowOtherKey} {
		for from := []byte{byte(class)}; from != nil && err == nil; {
			from, err = s.walkKeyBatch(from, []byte{byte(class) + 1}, found)
		}
	}
	return err
}

// keysPerIterator limits the keys that walkKeys reads with one iterator, because an open iterator
// blocks Close and pins obsolete files.
const keysPerIterator = 4096

// walkKeyBatch reads up to keysPerIterator keys. It returns the key at which to resume, or nil at
// the end.
func (s *Store) walkKeyBatch(from, to []byte, found func(row []byte)) (next []byte, err error) {
	if err := s.acquire(); err != nil {
		return nil, err
	}
	defer s.release()
	it, err := s.db.NewIter(&pebble.IterOptions{LowerBound: from, UpperBound: to})
	if err != nil {
		return nil, err
	}
	ok := it.First()
	for n := 0; ok && n < keysPerIterator; n, ok = n+1, it.Next() {
		found(it.Key())
	}
	if ok {
		next = bytes.Clone(it.Key())
	}
	return next, it.Close()
}
