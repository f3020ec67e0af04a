package predicate

import (
	"testing"
	"time"

	"repld/wal"
)

// R19: --since works on a log whose clock was first ahead, and later set back.
func TestSinceWithDecreasingTimes(t *testing.T) {
	search := NewSearch(EffectFilter{}, 0, time.Unix(50, 0))
	for i, at := range []int64{40, 141, 45, 51, 20, 49} {
		f := &wal.Frame{Header: wal.Header{First: wal.LSN(i + 1), Count: 1, Time: time.Unix(at, 0)}}
		if got := search.covers(f); got != (f.First == 2 || f.First > 3) {
			t.Errorf("LSN %d is searched: %t", f.First, got)
		}
	}
}
