package kv

import (
	"slices"
	"testing"

	"repld/wal"
)

// The overlay keeps the newest version of each row while small and adopted records leave it.
func TestOverlayAdoptsLargeRecords(t *testing.T) {
	l := newUploadFixture(t)
	writes := []struct {
		from, to int
		value    string
		left     int // rows in the overlay once it is applied
	}{{0, 20, "a", 5000}, {10, 5000, "b", 25}, {4990, 5010, "c", 5}, {15, 20, "d", 0}}
	var frames []*wal.Frame
	want := make([]string, 5010)
	for _, w := range writes {
		l.setMembers(1, w.from, w.to, []byte(w.value))
		frames = append(frames, l.log.cut())
		copy(want[w.from:], slices.Repeat([]string{w.value}, w.to-w.from))
	}
	if !l.q.overlay.inflight[1].adopted {
		t.Fatal("the large record was copied")
	}
	for i, w := range writes {
		x := l.q.Begin(t0)
		got := scanValues(t, x.ScanRows(1, memberName(0), memberName(9999), false), 9999, func() {})
		x.Abort()
		if err := l.s.Apply(frames[i : i+1]); err != nil || !slices.Equal(got, want) {
			t.Fatalf("wrong rows before record %d is applied, or %v", i, err)
		}
		l.q.MarkApplied(l.s.Applied().LSN)
		if n := l.q.overlay.rows.Len(); n != w.left {
			t.Errorf("%d rows after record %d, want %d", n, i, w.left)
		}
	}
}
