package cache

import (
	"runtime"
	"strconv"
	"testing"

	"repld/internal/kv/layout"
)

func metaRow(i int) []byte {
	return layout.AppendKeyRow(nil, layout.KeyspaceID(i%3), []byte(strconv.Itoa(i)))
}

func commit(c *ReadCache, write func(*layout.Payload)) {
	var p layout.Payload
	p.Reset(nil)
	write(&p)
	c.BeginCommit(p.Buf, true)
	c.EndCommit()
}

func flush(c *ReadCache) { commit(c, func(p *layout.Payload) { p.DeleteAllKeys() }) }

// A few keys, a flush and a resize write only to the start of the index.
func TestUnusedIndexIsNotWritten(t *testing.T) {
	c := NewReadCache(256 << 20)
	defer runtime.KeepAlive(c)
	index := c.shards[0].index.buckets
	unused := index[maxInitialBuckets:cap(index)]
	marker := readCacheBucket{1}
	for i := range unused {
		unused[i] = marker
	}
	for i := range 1000 {
		c.Put(metaRow(i), nil, true, c.Version())
	}
	flush(c)
	c.Resize(128 << 20)
	for i := range unused {
		if unused[i] != marker {
			t.Fatalf("bucket %d was written", maxInitialBuckets+i)
		}
	}
}

// While the index grows, keys stay cached and deletions find them. Growing again after a flush
// brings back nothing from before it.
func TestGrowingIndex(t *testing.T) {
	c := NewReadCache(16 << 20)
	const most = 80_000
	for round, keys := range []int{most, 35_000, 17_500} { // the later rounds end within a doubling
		value := strconv.Itoa(round)
		for i := range keys {
			c.Put(metaRow(i), []byte(value), true, c.Version())
			if i%10 == 0 {
				commit(c, func(p *layout.Payload) { p.DeleteRow(metaRow(i / 10)) })
			}
		}
		missing := 0
		for i := range most {
			got, _, known := c.Get(metaRow(i), nil)
			exists := i >= keys/10 && i < keys
			if known && (!exists || string(got) != value) {
				t.Fatalf("round %d: key %d has the outdated value %q", round, i, got)
			}
			if exists && !known {
				missing++
			}
		}
		if missing > keys/100 {
			t.Errorf("round %d: %d of %d keys are not cached", round, missing, keys)
		}
		flush(c)
	}
}
