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

// What the cache answers is what was put last and not forgotten since, whatever it has to throw away, and it keeps what was put lately.
func TestReadCacheModel(t *testing.T) {
	c := newReadCache(readCacheShards * (64 << 10))
	for i := range c.shards {
		s := &c.shards[i]
		s.head = readCachePlaces - uint64(i+2)*uint64(len(s.ring)) // the count of places ends, in each at another time
	}
	rng := rand.New(rand.NewPCG(1, 2))
	model := map[string]Entry{}
	var hits, asked int
	for range 200_000 {
		key := []byte(strconv.Itoa(rng.IntN(10_000)))
		switch n := rng.IntN(100); {
		case n < 15: // keys that were known stay so, with what the commit leaves, from its end on
			e := Entry{Type: TypeString, Value: bytes.Repeat([]byte{byte(rng.Uint32())}, rng.IntN(3)*300)}
			_, before := c.get(0, key, nil)
			var p payload
			p.reset(nil)
			p.setMeta(TypeString, keyRow(key), []byte("not the last"), 0)
			if n == 0 {
				p.deleteRow(keyRow(key))
				delete(model, string(key))
			} else {
				p.setMeta(TypeString, keyRow(key), e.Value, 0)
				model[string(key)] = e
			}
			c.begin(p.buf[payloadHead:], true)
			if e, early := c.get(0, key, nil); early {
				t.Fatalf("%s: %d bytes before they are visible", key, len(e.Value))
			}
			c.end()
			if _, after := c.get(0, key, nil); before && n > 0 && !after || n == 0 && after {
				t.Fatalf("%s: known %t, after a commit %t", key, before, after)
			}
		case n < 45:
			e := Entry{Type: TypeString, Value: bytes.Repeat([]byte{byte(rng.Uint32())}, rng.IntN(1200)), ExpireAt: rng.Int64()}
			var p payload
			p.reset(nil)
			p.setMeta(TypeString, keyRow(key), e.Value, 0)
			c.begin(p.buf[payloadHead:], false)
			delete(model, string(key))
			c.put(0, key, e, c.now()) // a commit goes on: not kept
			c.end()
			if v := c.now(); n%2 == 0 {
				c.put(0, key, e, v)
				if s, _, _ := c.find(0, key); s.fits(key, e) {
					model[string(key)] = e
				}
			} else {
				c.begin(nil, false)
				c.end()
				c.put(0, key, e, v) // one has gone on since: not kept
			}
		case n == 45 && rng.IntN(200) == 0:
			var p payload
			p.reset(nil)
			p.clear()
			c.begin(p.buf[payloadHead:], false)
			c.end()
			clear(model)
		default:
			e, known := c.get(0, key, nil)
			want, put := model[string(key)]
			if known && (!put || !bytes.Equal(e.Value, want.Value) || e.ExpireAt != want.ExpireAt) {
				t.Fatalf("%s: %d bytes, want %d, put %t", key, len(e.Value), len(want.Value), put)
			}
			if put {
				asked++
			}
			if known {
				hits++
			}
		}
	}
	if hits < asked/20 || hits > asked-1000 {
		t.Errorf("%d hits of %d: the test is of no use", hits, asked)
	}
}

// A key whose new value is too large to be kept is forgotten all the same.
func TestReadCacheForgetsLarge(t *testing.T) {
	s := openTest(t, Options{CacheBytes: 4 << 20})
	c := &chain{t: t}
	large := make([]byte, len(s.reads.shards[0].ring)/readCacheLargest+1)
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

// Whoever has seen a commit, by any way of reading, or was told that it is applied, sees it in every later read: the cache never answers what was before.
func TestReadCacheIsNotStale(t *testing.T) {
	s := openTest(t, Options{MemTableBytes: 64 << 10, CacheBytes: 16 << 20})
	if s.reads == nil {
		t.Fatal("no cache")
	}
	c := &chain{t: t}
	const keys = 8
	ballast := make([]byte, s.staged.bytes+1)
	key := func(i int) []byte { return fmt.Appendf(nil, "key %d", i%keys) }
	var applied atomic.Int64 // key i%keys holds at least the newest i up to this one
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
			if i%2 == 0 { // too large to be staged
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
