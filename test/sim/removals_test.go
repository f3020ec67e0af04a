//go:build integration

package sim

import (
	"slices"
	"testing"
	"time"
)

// TestNodesLeave removes nodes, down to the last one, during faults of all kinds (R1, R2, R5, R6,
// R16). It runs one seed in quick runs, or REPLD_SEEDS seeds.
func TestNodesLeave(t *testing.T) {
	want, began := envNumber(t, "REPLD_SEEDS", 1), time.Now()
	all := Stats{Kinds: map[Kind]int{}}
	for seed := envNumber(t, "REPLD_FROM", 1); uint64(all.Runs) < want; seed++ {
		c := Draw(seed)
		if !slices.ContainsFunc(c.Events, func(e Event) bool { return e.Kind == Remove }) {
			continue
		}
		r := runInBubble(t, c, nil)
		all.add(r.Stats)
		if r.Err != nil {
			t.Fatal(r.Report())
		}
	}
	t.Logf("%d nodes left in %d lives, %v: %+v", all.Left, all.Runs, time.Since(began).Round(time.Second), all)
	if all.Runs > 10 && all.Left == 0 {
		t.Error("no node has left")
	}
}

// TestNodesJoin runs the configurations of DrawJoins (R1, R2, R5, R6, R16). A run is healthy only
// once the new node is a member.
// Faults: M1 (simulated kills, power cuts and partitions)
func TestNodesJoin(t *testing.T) {
	all, from := Stats{Kinds: map[Kind]int{}}, envNumber(t, "REPLD_FROM", 1)
	for n := range envNumber(t, "REPLD_SEEDS", 4) {
		r := runInBubble(t, DrawJoins(from+n), nil)
		all.add(r.Stats)
		if r.Err != nil {
			t.Errorf("REPLD_FROM=%d REPLD_SEEDS=1 repeats it with this test:\n%s", from+n, r.Report())
		}
	}
	t.Logf("%+v", all)
}

// TestPeersGrow runs the configurations of DrawGrowth (R1, R2, R5, R16). A run is healthy only once
// the sync set includes all nodes.
// Faults: H11 (longer lists of peers, among simulated kills, power cuts and partitions)
func TestPeersGrow(t *testing.T) {
	from := envNumber(t, "REPLD_FROM", 1)
	for n := range envNumber(t, "REPLD_SEEDS", 2) {
		c := DrawGrowth(from + n)
		if r := runInBubble(t, c, nil); r.Err != nil {
			t.Errorf("REPLD_FROM=%d REPLD_SEEDS=1 repeats it with this test:\n%s", from+n, r.Report())
		} else if r.Stats.Reconfigured != c.Nodes {
			t.Errorf("%v: %d nodes got the new list", c, r.Stats.Reconfigured)
		}
	}
}
