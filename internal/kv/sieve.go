package kv

import (
	"bytes"

	"github.com/cockroachdb/pebble/v2"

	"repld/internal/base/procs"
	"repld/internal/kv/cache"
	"repld/internal/kv/layout"
)

// The sieve has room for so many keys at least, and a filter of it takes this part of CacheBytes at most.
const (
	sieveLeast = 256 << 10
	sieveShare = 32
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
func (q *Sequencer) walkKeys(found func(cache.Hash)) (err error) {
	defer procs.Busy()()
	err = q.s.settle()
	for _, class := range []layout.Row{layout.RowKey, layout.RowOtherKey} {
		for from := []byte{byte(class)}; from != nil && err == nil; {
			from, err = q.walkSome(from, []byte{byte(class) + 1}, found)
		}
	}
	return err
}

// walkedAtOnce is for how many keys a walk keeps the state from being closed, and its old files from going.
const walkedAtOnce = 4096

// walkSome returns where to go on, nil at the end.
func (q *Sequencer) walkSome(from, to []byte, found func(cache.Hash)) (next []byte, err error) {
	if err := q.s.enter(); err != nil {
		return nil, err
	}
	defer q.s.gate.leave()
	it, err := q.s.db.NewIter(&pebble.IterOptions{LowerBound: from, UpperBound: to})
	if err != nil {
		return nil, err
	}
	ok := it.First()
	for n := 0; ok && n < walkedAtOnce; n, ok = n+1, it.Next() {
		found(q.recent.Hash(it.Key()))
	}
	if ok {
		next = bytes.Clone(it.Key())
	}
	return next, it.Close()
}
