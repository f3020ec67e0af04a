package kv

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"runtime"
	"testing"

	"repld/internal/kv/cache"
	"repld/wal"
)

// The Bloom filter rejects most missing keys and has no false negatives, whether a key was in
// Pebble, buffered or in flight when a rebuild began, or was written later.
func TestBloomFilter(t *testing.T) {
	s := openTest(t, Options{})
	q, log, rng := s.NewSequencer(), frameBuilder{t: t}, rand.New(rand.NewPCG(1, 2))
	// A normal MetaCache would answer for all keys.
	q.bloom.MinKeys, q.metaCache = 64, cache.NewMetaCache(0)
	type name struct{ db, n int }
	there, flying, asked, spared := map[name]bool{}, []*wal.Frame(nil), 0, 0
	for step := range 20_000 {
		k := name{rng.IntN(2), step/20 + rng.IntN(100)}
		key, x := fmt.Append(nil, k.n), q.Begin(t0)
		x.SelectDB(k.db)
		if !there[k] {
			if asked++; q.bloom.DefinitelyAbsent(q.metaCache.Hash(x.metaRow(key))) {
				spared++
			}
		}
		found, err := x.Exists(key)
		if err != nil || found != there[k] {
			t.Fatalf("step %d: %v is there: %v, %v", step, k, found, err)
		}
		if _, err = x.Exists(fmt.Append(nil, "never", step)); err == nil && found {
			_, err = x.Delete(key)
		} else if err == nil {
			err = x.Set(key, key, 0)
		}
		if err != nil {
			t.Fatal(err)
		}
		there[k] = !found
		flying = append(flying, log.frame(x.RecordKind(), bytes.Clone(x.Effects())))
		x.Commit(log.end.LSN)
		if rng.IntN(30) == 0 {
			if err := s.Apply(flying); err != nil {
				t.Fatal(err)
			}
			q.MarkApplied(log.end.LSN)
			flying = nil
		}
		runtime.Gosched() // let the rebuild run
		if step%100 == 0 {
			for range len(there) {
				q.bloom.RecordMiss()
			}
		}
	}
	if spared == 0 {
		t.Errorf("of %d keys that were not there the sieve knew none", asked)
	}
}

// A rebuild covers more keys than one iterator reads, and a failed rebuild installs no filter.
func TestBloomFilterRebuild(t *testing.T) {
	s := openTest(t, Options{})
	c := &directWriter{frameBuilder{t: t}, s, s.NewSequencer()}
	const keys = 2*keysPerIterator + 1
	c.do(func(x *Txn) (err error) {
		for i := 0; i < keys && err == nil; i++ {
			err = x.Set(fmt.Append(nil, i), nil, 0)
		}
		return err
	})
	found := map[cache.Hash]bool{}
	if err := c.q.walkKeys(func(h cache.Hash) { found[h] = true }); err != nil || len(found) != keys {
		t.Fatalf("%d of %d keys: %v", len(found), keys, err)
	}
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	sieve := cache.BloomFilter{MinKeys: 64, MaxBytes: 1 << 10}
	for sieve.Maintain(0, c.q.walkKeys); sieve.NeedsMaintenance(); runtime.Gosched() {
		sieve.Maintain(0, c.q.walkKeys)
	}
	for h := range found {
		if sieve.DefinitelyAbsent(h) {
			t.Fatal("the filter of a walk that failed hides a key")
		}
	}
}
