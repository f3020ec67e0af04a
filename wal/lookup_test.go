package wal

import (
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// TestLookupExtendsIndex checks that a lookup in a segment without an index adds index entries, so
// that the next lookup reads only a small part of the segment.
func TestLookupExtendsIndex(t *testing.T) {
	o := testOptions(vfs.NewMem())
	o.SegmentBytes = 64 * indexEvery
	l, _ := testOpen(t, o)
	mustAppend(t, l, chain(t, l.End(), 600, 1, 10_000, FrameOptions{Epoch: 1})...)
	mustAppend(t, l, chain(t, l.End(), 1, 1, 100, FrameOptions{Epoch: 2})...)
	if err := l.Close(); err != nil {
		t.Fatal(err)
	}
	l, _ = testOpen(t, o)
	s := l.mu.segs[0]
	s.index = nil // simulate a segment that has no index yet
	look := func(lsn LSN) {
		t.Helper()
		if f, err := l.FrameAt(lsn); err != nil || f.First != lsn {
			t.Fatalf("frame of record %d: %v", lsn, err)
		}
	}
	look(500)
	learned := len(s.index)
	if learned < 4 {
		t.Fatalf("%d places are known after a walk through half of the segment", learned)
	}
	for lsn := LSN(1); lsn <= 601; lsn += 7 {
		look(lsn)
	}
	for i := 1; i < len(s.index); i++ {
		if a, b := s.index[i-1], s.index[i]; b.off <= a.off || b.prev.LSN <= a.prev.LSN {
			t.Fatalf("places %d and %d are not in order: %+v, %+v", i-1, i, a, b)
		}
	}
}
