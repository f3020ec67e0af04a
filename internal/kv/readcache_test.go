package kv

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
)

// A cached key is invalidated even if its new value is too large to cache.
func TestReadCacheInvalidatesLarge(t *testing.T) {
	s := openTest(t, Options{CacheBytes: 4 << 20})
	c := &frameBuilder{t: t}
	large := make([]byte, 4<<10+1) // above a 1024th of the cache
	for _, value := range [][]byte{[]byte("small"), large, []byte("small again")} {
		write(t, s, c, func(x *Txn) error { return x.Set([]byte("k"), value, 0) })
		for range 2 { // the second time from the cache
			v := s.View(t0)
			if e, ok, err := v.Get([]byte("k")); !ok || err != nil || !bytes.Equal(e.Value, value) {
				t.Errorf("read %d bytes, %t %v, want %d", len(e.Value), ok, err, len(value))
			}
			v.Close()
		}
	}
}

// Once any read has seen a commit, or Apply has returned for it, the cache never returns an older
// value.
func TestReadCacheIsNotStale(t *testing.T) {
	s := openTest(t, Options{MemTableBytes: 64 << 10, CacheBytes: 16 << 20})
	if s.readCache == nil {
		t.Fatal("no cache")
	}
	c := &frameBuilder{t: t}
	const keys = 8
	ballast := make([]byte, s.buffer.maxBytes+1)
	key := func(i int) []byte { return fmt.Appendf(nil, "key %d", i%keys) }
	var applied atomic.Int64 // every write up to this i is applied; write i goes to key i%keys
	set := func(i int) {
		write(t, s, c, func(x *Txn) error {
			if i%500 == 499 {
				if err := x.Clear(); err != nil {
					return err
				}
				for k := range keys {
					if err := x.Set(key(i+k), strconv.AppendInt(nil, int64(i), 10), 0); err != nil {
						return err
					}
				}
				return nil
			}
			if i%2 == 0 { // too large for the write buffer
				if err := x.Set([]byte("ballast"), ballast, 0); err != nil {
					return err
				}
			}
			return x.Set(key(i), strconv.AppendInt(nil, int64(i), 10), 0)
		})
		applied.Store(int64(i))
	}
	set(499)
	read := func(v *ReadView, k int) int64 {
		e, ok, err := v.Get(key(k))
		n, err2 := strconv.ParseInt(string(e.Value), 10, 64)
		if !ok || err != nil || err2 != nil {
			t.Errorf("key %d: %q %t %v %v", k, e.Value, ok, err, err2)
		}
		return n
	}
	done := make(chan struct{})
	var all sync.WaitGroup
	for seed := range 4 {
		all.Go(func() {
			rng := rand.New(rand.NewPCG(1, uint64(seed)))
			for {
				select {
				case <-done:
					return
				default:
				}
				k := rng.IntN(keys)
				// The newest write of k that is applied.
				at := applied.Load()
				for at > 499 && at%keys != int64(k) {
					at--
				}
				v := s.View(t0)
				if rng.IntN(2) == 0 {
					if err := v.Pin(); err != nil {
						t.Error(err)
					}
					at = max(at, read(v, k))
					v.Close()
					v = s.View(t0)
				}
				if n := read(v, k); n < at {
					t.Errorf("key %d: read %d after %d", k, n, at)
				}
				v.Close()
			}
		})
	}
	n := 5000
	if testing.Short() {
		n = 2000
	}
	for i := 500; i < n && !t.Failed(); i++ {
		set(i)
	}
	close(done)
	all.Wait()
}
