//go:build integration

package coresim

import (
	"testing"
	"time"
)

// Nodes are removed while others are killed, cut off, deposed and restarted (R1, R2, R5, R14, R16): REPLD_SEEDS lives, or as many as fit in some seconds. Afterwards those that are left are healthy, and no node is
// half gone.
func TestNodesLeave(t *testing.T) {
	seeds, limit := number(t, "REPLD_SEEDS", 0), 3*time.Second
	from, began := number(t, "REPLD_FROM", partings), time.Now()
	all, runs, failed := sweep(func(n uint64) (seed uint64, ok bool) {
		if seeds > 0 {
			return from + n, n < seeds
		}
		return from + n, n < 20 || time.Since(began) < limit
	})
	for _, r := range failed {
		t.Errorf("%s", Shrink(r, 200, 60).Report())
	}
	t.Logf("%d lives: %+v", runs, all)
	if all.Left == 0 || all.Left < runs/4 {
		t.Errorf("%d nodes left in %d lives", all.Left, runs)
	}
}
