package sim

import (
	"slices"
	"testing"
	"time"
)

// TestNodesLeave lives lives in which persons remove nodes in the midst of all faults, down to the last (R1, R2, R5, R6, R16): one in quick runs, or REPLD_SEEDS of them.
func TestNodesLeave(t *testing.T) {
	want, began := setting(t, "REPLD_SEEDS", 1), time.Now()
	all := Stats{Kinds: map[Kind]int{}}
	for seed := setting(t, "REPLD_FROM", 1); uint64(all.Lives) < want; seed++ {
		c := Draw(seed)
		if !slices.ContainsFunc(c.Events, func(e Event) bool { return e.Kind == Remove }) {
			continue
		}
		r := live(t, c, nil)
		all.add(r.Stats)
		if r.Err != nil {
			t.Fatal(r.Report())
		}
	}
	t.Logf("%d nodes left in %d lives, %v: %+v", all.Left, all.Lives, time.Since(began).Round(time.Second), all)
	if all.Lives > 10 && all.Left == 0 {
		t.Error("no node has left")
	}
}
