package kv

import (
	"bytes"

	"github.com/cockroachdb/pebble/v2"

	"repld/internal/base/maxprocs"
	"repld/internal/kv/cache"
	"repld/internal/kv/layout"
)

// The Bloom filter is sized for at least bloomMinKeys keys. Each of its bit arrays takes at most
// CacheBytes/bloomDivisor bytes.
const (
	bloomMinKeys = 256 << 10
	bloomDivisor = 32
)

// maintainBloom starts or completes a rebuild of the Bloom filter when needed. It must be called
// before the current record changes anything.
func (q *Sequencer) maintainBloom() {
	if q.bloom.NeedsMaintenance() && q.bloom.Maintain(q.txn.totalKeys(), q.walkKeys) {
		for p := range q.overlay.keys.all {
			q.bloom.Add(p.hash)
		}
	}
}

// walkKeys calls found for every applied key. Writes continue meanwhile.
func (q *Sequencer) walkKeys(found func(cache.Hash)) (err error) {
	defer maxprocs.BeginBusy()()
	err = q.s.drainBuffer()
	for _, class := range []layout.RowClass{layout.RowKey, layout.RowOtherKey} {
		for from := []byte{byte(class)}; from != nil && err == nil; {
			from, err = q.walkKeyBatch(from, []byte{byte(class) + 1}, found)
		}
	}
	return err
}

// keysPerIterator limits the keys that walkKeys reads with one iterator, because an open iterator
// blocks Close and pins obsolete files.
const keysPerIterator = 4096

// walkKeyBatch reads up to keysPerIterator keys. It returns the key at which to resume, or nil at
// the end.
func (q *Sequencer) walkKeyBatch(from, to []byte, found func(cache.Hash)) (next []byte, err error) {
	if err := q.s.acquire(); err != nil {
		return nil, err
	}
	defer q.s.refs.release()
	it, err := q.s.db.NewIter(&pebble.IterOptions{LowerBound: from, UpperBound: to})
	if err != nil {
		return nil, err
	}
	ok := it.First()
	for n := 0; ok && n < keysPerIterator; n, ok = n+1, it.Next() {
		found(q.metaCache.Hash(it.Key()))
	}
	if ok {
		next = bytes.Clone(it.Key())
	}
	return next, it.Close()
}
