package cache

import (
	"bytes"
	"maps"
	"math/rand/v2"
	"strings"
	"testing"

	"repld/internal/kv/layout"
)

// Despite evictions, a hit returns the latest value that has not been invalidated, and recent
// entries stay cached.
func TestReadCacheModel(t *testing.T) {
	c := NewReadCache(readCacheShards * (64 << 10))
	for i := range c.shards {
		s := &c.shards[i]
		// Make the offset overflow at a different time in each shard.
		s.head = readCacheOffsets - uint64(i+2)*uint64(len(s.ring))
	}
	rng := rand.New(rand.NewPCG(1, 2))
	model := map[string][]byte{} // nil for a row that is absent
	var hits, asked int
	for range 200_000 {
		i := rng.IntN(10_000)
		key, id := metaRow(i), layout.ID(1+i%300)
		if i%2 == 0 {
			key = layout.AppendRowKey(nil, id, key)
		}
		switch n := rng.IntN(100); {
		case n < 15: // cached keys stay cached, with their new value visible after End
			e := bytes.Repeat([]byte{byte(rng.Uint32())}, rng.IntN(3)*300+rng.IntN(3))
			_, _, before := c.Get(key, nil)
			var p layout.Payload
			p.Reset(nil)
			p.SetRow(key, []byte("not the last"))
			if n == 0 {
				p.DeleteRow(key)
				delete(model, string(key))
			} else {
				p.SetRow(key, e)
				model[string(key)] = e
			}
			c.BeginCommit(p.Buf, true)
			if e, _, early := c.Get(key, nil); early {
				t.Fatalf("%s: %d bytes before they are visible", key, len(e))
			}
			c.EndCommit()
			if _, _, after := c.Get(key, nil); before && n > 0 && !after || n == 0 && after {
				t.Fatalf("%s: known %t, after a commit %t", key, before, after)
			}
		case n < 45:
			e := bytes.Repeat([]byte{byte(rng.Uint32())}, rng.IntN(1200))
			if n == 16 {
				e = nil
			}
			var p layout.Payload
			p.Reset(nil)
			p.SetRow(key, e)
			c.BeginCommit(p.Buf, false)
			delete(model, string(key))
			c.Put(key, e, e != nil, c.Version()) // during a commit: not cached
			c.EndCommit()
			if v := c.Version(); n%2 == 0 {
				c.Put(key, e, e != nil, v)
				if s, _ := c.find(key); s.fits(readCacheEntry{key: key, value: e}) {
					model[string(key)] = e
				}
			} else {
				c.BeginCommit(nil, false)
				c.EndCommit()
				c.Put(key, e, e != nil, v) // outdated version: not cached
			}
		case n == 45 && rng.IntN(200) == 0:
			var p layout.Payload
			p.Reset(nil)
			p.DeleteAllKeys()
			c.BeginCommit(p.Buf, false)
			c.EndCommit()
			clear(model)
		case n == 46 && rng.IntN(10) == 0:
			commit(c, func(p *layout.Payload) { p.DeleteRows(id) })
			prefix := string(layout.AppendRowKey(nil, id, nil))
			maps.DeleteFunc(model, func(row string, _ []byte) bool { return strings.HasPrefix(row, prefix) })
		default:
			e, present, known := c.Get(key, nil)
			want, put := model[string(key)]
			if known && (!put || !bytes.Equal(e, want) || present != (want != nil)) {
				t.Fatalf("%s: %d bytes, want %d, put %t", key, len(e), len(want), put)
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

func TestRowInUseOutlivesOthers(t *testing.T) {
	c := NewReadCache(readCacheShards * (64 << 10))
	misses := 0
	for i := range 20_000 { // ten times the cache
		if _, _, known := c.Get(metaRow(0), nil); !known {
			misses++
			c.Put(metaRow(0), nil, true, c.Version())
		}
		c.Put(metaRow(1+i), make([]byte, 500), true, c.Version())
	}
	if misses > 2 { // at first, and when the ring is full for the first time
		t.Errorf("%d misses", misses)
	}
}
