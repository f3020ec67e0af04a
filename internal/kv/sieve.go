package kv

import (
	"errors"

	"github.com/cockroachdb/pebble/v2"

	"repld/internal/base/procs"
	"repld/internal/kv/cache"
	"repld/internal/kv/layout"
)

// The sieve has room for so many keys at least, and takes this part of CacheBytes at most, beside the cache.
const (
	sieveLeast = 256 << 10
	sieveShare = 16
)

// tendSieve is called when a record begins, before it has changed anything.
func (q *Sequencer) tendSieve() {
	if q.sieve.Due() && q.sieve.Tend(q.txn.total(), q.walkKeys) {
		for p := range q.over.keys.all {
			q.sieve.Add(p.hash)
		}
	}
}

// walkKeys tells of every key that is applied. Writes go on meanwhile.
func (q *Sequencer) walkKeys(found func(cache.Hash)) error {
	s := q.s
	if err := s.enter(); err != nil {
		return err
	}
	defer s.gate.leave()
	defer procs.Busy()()
	if err := s.settle(); err != nil {
		return err
	}
	it, err := s.db.NewIter(nil)
	if err != nil {
		return err
	}
	for _, class := range []layout.Row{layout.RowKey, layout.RowOtherKey} {
		it.SetOptions(&pebble.IterOptions{LowerBound: []byte{byte(class)}, UpperBound: []byte{byte(class) + 1}})
		for ok := it.First(); ok && err == nil; ok = it.Next() {
			if found(q.recent.Hash(it.Key())); s.gate.closed() {
				err = ErrClosed
			}
		}
		err = errors.Join(err, it.Error())
	}
	return errors.Join(err, it.Close())
}
