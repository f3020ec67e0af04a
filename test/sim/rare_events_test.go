//go:build integration

package sim

import (
	"testing"
	"time"
)

// TestRareEvents always covers what few seeds generate: clocks a day apart, a clone, a
// reconfiguration and then a power loss (R2, R11, R19).
func TestRareEvents(t *testing.T) {
	c := Draw(1)
	c.Nodes, c.K, c.Lagged, c.Slow = 3, 1, -1, 0
	c.Shared, c.Raft, c.Witness, c.Auto, c.Shrink, c.Hook = true, false, false, true, false, false
	c.Skews, c.Length = []time.Duration{0, 24 * time.Hour, -24 * time.Hour}, 40*time.Second
	c.Events = []Event{
		{At: 10 * time.Second, Kind: Clone, Node: 1, For: 10 * time.Second},
		{At: 28 * time.Second, Kind: Reconfigure, Node: 2, For: time.Second},
		{At: 34 * time.Second, Kind: Blackout, For: time.Second},
	}
	r := runInBubble(t, c, nil)
	if s := r.Stats; r.Err != nil || s.Skewed == 0 || s.Clones == 0 || s.Reconfigured == 0 {
		t.Fatalf("%+v\n%s", s, r.Report())
	}
}
