//go:build integration

package sim

import (
	"testing"
	"time"
)

// A promotion with data loss discards what the isolated old active committed alone. When that node
// returns, it must quarantine every one of those records (R5, R9).
func TestDiscardedWritesAreQuarantined(t *testing.T) {
	c := Draw(1)
	c.Nodes, c.K, c.Lagged = 3, 0, -1
	c.Shared, c.Raft, c.Witness, c.Auto, c.Shrink = false, false, false, false, false
	c.Segment, c.Retain, c.Length = 64<<10, 8<<20, 30*time.Second
	c.Events = []Event{
		{At: 8 * time.Second, Kind: Cut, Node: 1, Peer: 0, Arg: 1, For: 14 * time.Second}, {At: 8 * time.Second, Kind: Cut, Node: 2, Peer: 0, Arg: 1, For: 14 * time.Second},
		{At: 14 * time.Second, Kind: Force, Node: 1},
	}
	r := runInBubble(t, c, nil)
	if r.Err != nil || r.Stats.Discarded == 0 || r.Stats.Consented == 0 {
		t.Fatalf("%+v\n%s", r.Stats, r.Report())
	}
}
