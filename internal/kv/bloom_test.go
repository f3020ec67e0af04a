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
	s := openTest(t, Options{MemTableBytes: 64 << 10}) // the write buffer drains often
	q, log, rng := s.NewEvaluator(), frameBuilder{t: t}, rand.New(rand.NewPCG(1, 2))
	// A normal MetaCache would answer for all keys.
	s.keyFilter.minKeys, q.metaCache = 64, cache.NewMetaCache(0)
	type name struct{ db, n int }
	there, flying, asked, spared := map[name]bool{}, []*wal.Frame(nil), 0, 0
	for step := range 20_000 {
		k := name{rng.IntN(2), step/20 + rng.IntN(100)}
		key, x := fmt.Append(nil, k.n), q.Begin(t0)
		x.SelectDB(k.db)
		if !there[k] {
			if asked++; s.keyFilter.DefinitelyAbsent(x.metaRow(key)) {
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
				s.recordFalsePositive()
			}
		}
	}
	if spared == 0 {
		t.Errorf("of %d keys that were not there the filter rejected none", asked)
	}
}

// A rebuild covers more keys than one iterator reads, and a failed rebuild installs no filter.
func TestBloomFilterRebuild(t *testing.T) {
	s := openTest(t, Options{})
	c := &directWriter{frameBuilder{t: t}, s, s.NewEvaluator()}
	const keys = 2*keysPerIterator + 1
	c.do(func(x *Txn) (err error) {
		for i := 0; i < keys && err == nil; i++ {
			err = x.Set(fmt.Append(nil, i), nil, 0)
		}
		return err
	})
	if err := s.DrainBuffer(); err != nil {
		t.Fatal(err)
	}
	found := map[string]bool{}
	if err := s.walkKeys(func(row []byte) { found[string(row)] = true }); err != nil || len(found) != keys {
		t.Fatalf("%d of %d keys: %v", len(found), keys, err)
	}
	var filter cache.KeyFilter
	late := []byte("written after the scan")
	if err := filter.Rebuild(1<<10, func(func([]byte)) error { filter.Add(late); return nil }); err != nil || filter.DefinitelyAbsent(late) {
		t.Fatalf("a key that was added during a rebuild is hidden: %v", err)
	}
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	filter = cache.KeyFilter{}
	if filter.Rebuild(1<<10, s.walkKeys) == nil {
		t.Fatal("a closed state was scanned")
	}
	for row := range found {
		if filter.DefinitelyAbsent([]byte(row)) {
			t.Fatal("the filter of a walk that failed hides a key")
		}
	}
}
