//go:build integration

package sim

import (
	"fmt"
	"os"
	"runtime"
	"testing"
	"time"

	"repld/test/support/bubble"
	"repld/test/support/testenv"
)

// TestOutages judges progress and forecasts (R18, R19, R30) on a fixed number of seeds, or on
// REPLD_SEEDS seeds starting at REPLD_FROM. REPLD_FOR=20m runs seeds for that long instead. Every
// tenth seed has two groups.
func TestOutages(t *testing.T) {
	seeds, from := envNumber(t, "REPLD_SEEDS", testenv.Size[uint64](4, 12)), envNumber(t, "REPLD_FROM", 1)
	more := func(seed uint64) bool { return seed < from+seeds && !t.Failed() }
	if text := os.Getenv("REPLD_FOR"); text != "" {
		length, err := time.ParseDuration(text)
		if err != nil {
			t.Fatalf("REPLD_FOR: %v", err)
		}
		end := time.Now().Add(length)
		more = func(uint64) bool { return time.Now().Before(end) }
	}
	all := Stats{Kinds: map[Kind]int{}}
	for seed := from; more(seed); seed++ {
		for _, r := range runOutage(t, seed) {
			all.add(r.Stats)
			if r.Err != nil {
				replay := testenv.Replay(t.Name(), fmt.Sprint("REPLD_FROM=", seed), "REPLD_SEEDS=1")
				t.Errorf("replay with this test: %s\n%s", replay, r.Report())
			}
		}
	}
	t.Logf("%+v", all)
	if all.Runs >= 50 && (all.Remedied == 0 || all.Forecasts == 0 || all.Torn == 0) {
		t.Error("want remedies, forecasts and torn logs")
	}
}

func runOutage(t *testing.T, seed uint64) (results []Result) {
	c := DrawOutage(seed)
	if seed%10 != 0 {
		return []Result{runInBubble(t, c, nil)}
	}
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	idle := c // quiescent when the outage begins
	idle.Idle = Span{5 * time.Second, c.Length + 5*time.Second}
	bubble.Named(t, c.String(), func(*testing.T) { results = RunGroups([]Config{c, idle}, nil) })
	return results
}

// TestPinnedOutages repeats seeds that once failed.
func TestPinnedOutages(t *testing.T) {
	for _, seed := range []uint64{
		77,   // the forecast counted the vote of a new data directory
		1018, // a full standby used up the history of tenures
		1145, // the plan of a switchover ignored the target's sync set
		1256, // a restart during the first election
		1262, // a volume returned after its voter had been replaced
		2354, // the judge kept the first record that a promotion had discarded with consent
	} {
		if r := runInBubble(t, DrawOutage(seed), nil); r.Err != nil {
			t.Error(r.Report())
		}
	}
}

// TestOutagesOfPair always covers two cases that few seeds generate: the disk of the active is
// full, and both logs are torn (R30).
func TestOutagesOfPair(t *testing.T) {
	for _, outage := range []*Outage{{Lasting: map[string]Kind{"a": FillDisk}}, {Start: TornWrite}} {
		c := DrawOutage(1)
		c.Nodes, c.K, c.Lagged, c.Witness, c.Raft, c.Shrink = 2, 1, -1, true, true, true
		c.Delay, c.Jitter, c.Slow, c.Idle, c.Outage = time.Millisecond, 0, 0, Span{}, outage
		c.Events = []Event{{At: 8 * time.Second, Kind: Switchover, Node: 0}}
		c.Segment, c.Retain = 256<<10, 1<<20
		r := runInBubble(t, c, nil)
		missed := func() bool { return outage.Start == TornWrite && r.Stats.Torn < 2 }
		// Runs of one configuration differ with the scheduler.
		for tries := 1; r.Err == nil && missed() && tries < 10; tries++ {
			t.Logf("only %d logs were torn", r.Stats.Torn)
			r = runInBubble(t, c, nil)
		}
		if r.Err != nil || missed() {
			t.Fatalf("%+v\n%s", r.Stats, r.Report())
		}
	}
}
