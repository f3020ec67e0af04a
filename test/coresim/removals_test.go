//go:build integration

package coresim

import (
	"testing"
	"time"
)

// TestNodesLeave removes nodes while others are killed, isolated, deposed and restarted (R1, R2,
// R5, R14, R16). Afterwards the remaining nodes must be healthy, with no removal half done. It runs
// REPLD_SEEDS seeds, or as many as fit in a few seconds.
func TestNodesLeave(t *testing.T) {
	seeds, limit := envNumber(t, "REPLD_SEEDS", 0), 3*time.Second
	from, began := envNumber(t, "REPLD_FROM", firstRemovalSeed), time.Now()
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
