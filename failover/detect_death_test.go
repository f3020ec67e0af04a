package failover

import (
	"slices"
	"testing"
)

// R32
func TestDeathNeedsProofsOfMajority(t *testing.T) {
	d := NewDetector(DetectorOptions{
		Node: "a", Nodes: []string{"a", "b", "c", "d"}, Witnesses: []string{"w"},
		Interval: 1e8, Suspect: 5e8,
	})
	reports := func(node, run string) DetectorEvent {
		return BeatHeard{Beat{Node: node, DeadRuns: []string{run}}}
	}
	for i, step := range []struct {
		event    DetectorEvent
		confirms bool
	}{
		{BeatHeard{Beat{Node: "b", Run: "second"}}, false},
		{LinkLost{"b"}, false},
		{LinkRefused{"b"}, false},
		{reports("c", "second"), false},
		{reports("w", "first"), false},
		{reports("w", "second"), true},
		{reports("d", "second"), false},
	} {
		actions := d.Step(step.event)
		if slices.Contains(actions, DetectorAction(DeathConfirmed{"b"})) != step.confirms {
			t.Errorf("step %d: %+v", i, actions)
		}
	}
	if runs := d.DeadRuns(); !slices.Equal(runs, []string{"second"}) {
		t.Errorf("this node reports %v", runs)
	}
}
