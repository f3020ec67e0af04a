//go:build integration

package sim

import (
	"fmt"
	"os"
	"testing"
	"time"
)

// TestHalfBrokenNodes gives each role each fault, and then takes each other node away (R34).
// Without NIGHTLY=1 it runs a sample of the combinations.
func TestHalfBrokenNodes(t *testing.T) {
	var plans []HalfBroken
	for _, fault := range []Kind{SlowSync, StallSync, FailSync, Noise, Cut} {
		for i := range 9 {
			if node, lost := i/3, i%3; node != lost || fault == Cut {
				plans = append(plans, HalfBroken{Fault: fault, Node: node, Lost: lost})
			}
		}
	}
	stride := 13
	if os.Getenv("NIGHTLY") == "1" {
		stride = 1
	}
	all := Stats{Kinds: map[Kind]int{}}
	for i := range 2 * len(plans) {
		if i%stride != 0 {
			continue
		}
		c := DrawOutage(1)
		c.Nodes, c.K, c.Lagged, c.Raft = 2+i%2, 1, -1, true
		c.Witness, c.Shrink = c.Nodes == 2, c.Nodes == 2
		c.Delay, c.Jitter, c.Slow = time.Millisecond, 0, 0
		c.Length, c.Idle, c.Events = 6*time.Second, Span{}, nil
		c.Segment, c.Retain = 256<<10, 1<<20
		c.Outage = &Outage{HalfBroken: plans[i/2]}
		t.Run(fmt.Sprint(c.Nodes, plans[i/2]), func(t *testing.T) {
			r := runInBubble(t, c, nil)
			all.add(r.Stats)
			if r.Err != nil {
				t.Error(r.Report())
			}
		})
	}
	t.Logf("%d of %d runs had a promise", all.Forecasts, all.Runs)
	if all.Runs > 5 && all.Forecasts == 0 {
		t.Error("nothing was ever promised")
	}
}
