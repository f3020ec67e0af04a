package cache

import (
	"bytes"
	"math/rand/v2"
	"strconv"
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
	model := map[string]layout.Entry{}
	var hits, asked int
	for range 200_000 {
		key := []byte(strconv.Itoa(rng.IntN(10_000)))
		switch n := rng.IntN(100); {
		case n < 15: // cached keys stay cached, with their new value visible after End
			e := layout.Entry{Type: layout.TypeString, Value: bytes.Repeat([]byte{byte(rng.Uint32())}, rng.IntN(3)*300)}
			_, before := c.Get(0, key, nil)
			var p layout.Payload
			p.Reset(nil)
			p.SetMeta(layout.TypeString, layout.AppendKeyRow(nil, 0, key), []byte("not the last"), 0)
			if n == 0 {
				p.DeleteRow(layout.AppendKeyRow(nil, 0, key))
				delete(model, string(key))
			} else {
				p.SetMeta(layout.TypeString, layout.AppendKeyRow(nil, 0, key), e.Value, 0)
				model[string(key)] = e
			}
			c.BeginCommit(p.Buf[layout.PayloadHead:], true)
			if e, early := c.Get(0, key, nil); early {
				t.Fatalf("%s: %d bytes before they are visible", key, len(e.Value))
			}
			c.EndCommit()
			if _, after := c.Get(0, key, nil); before && n > 0 && !after || n == 0 && after {
				t.Fatalf("%s: known %t, after a commit %t", key, before, after)
			}
		case n < 45:
			e := layout.Entry{Type: layout.TypeString, Value: bytes.Repeat([]byte{byte(rng.Uint32())}, rng.IntN(1200)), ExpireAt: rng.Int64()}
			var p layout.Payload
			p.Reset(nil)
			p.SetMeta(layout.TypeString, layout.AppendKeyRow(nil, 0, key), e.Value, 0)
			c.BeginCommit(p.Buf[layout.PayloadHead:], false)
			delete(model, string(key))
			c.Put(0, key, e, c.Version()) // during a commit: not cached
			c.EndCommit()
			if v := c.Version(); n%2 == 0 {
				c.Put(0, key, e, v)
				if s, _ := c.find(0, key); s.fits(key, e) {
					model[string(key)] = e
				}
			} else {
				c.BeginCommit(nil, false)
				c.EndCommit()
				c.Put(0, key, e, v) // outdated version: not cached
			}
		case n == 45 && rng.IntN(200) == 0:
			var p layout.Payload
			p.Reset(nil)
			p.DeleteAllKeys()
			c.BeginCommit(p.Buf[layout.PayloadHead:], false)
			c.EndCommit()
			clear(model)
		default:
			e, known := c.Get(0, key, nil)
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
