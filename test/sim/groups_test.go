//go:build integration

package sim

import (
	"runtime"
	"testing"

	"repld/test/support/bubble"
)

// TestTwoGroups lives those of DrawGroups (R1, R2, R13, R14, R21): two seeds, or REPLD_SEEDS.
func TestTwoGroups(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	from, dozed, recovered := envNumber(t, "REPLD_FROM", 1), 0, 0
	for n := range envNumber(t, "REPLD_SEEDS", 2) {
		groups := DrawGroups(from + n)
		var results []Result
		bubble.Named(t, groups[0].String(), func(*testing.T) { results = RunGroups(groups, nil) })
		for _, r := range results {
			dozed, recovered = dozed+r.Stats.Dozed, recovered+r.Stats.Recovered
			if r.Err != nil {
				t.Fatalf("REPLD_FROM=%d REPLD_SEEDS=1 repeats it with this test:\n%s", from+n, r.Report())
			}
		}
	}
	t.Logf("%d nodes dozed, %d lost replies were recovered", dozed, recovered)
	if dozed == 0 || recovered == 0 {
		t.Error("want some of both")
	}
}
