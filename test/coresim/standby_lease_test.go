//go:build integration

package coresim

import (
	"strings"
	"testing"
)

// firstStandbyLeaseSeed starts the range of seeds in which standbys answer reads.
const firstStandbyLeaseSeed = 11_000_000_000

// leaseRaces are the orders of events in which a lease depends on one condition alone. Node a is
// the active, and b holds the lease. Random runs seldom reach them.
func leaseRaces(seed uint64) map[string]Config {
	at := 800*ms + Time(seed*7%100)*ms
	race := func(nodes, k int, holders string, events ...Event) Config {
		for i := range events {
			events[i].At += at
		}
		return Config{
			Seed: seed, Nodes: nodes, K: k, Lagged: -1, Shared: true, Leases: true, CutsReset: true,
			WriteInterval: 4 * ms, TimeoutDivisor: 2, Length: at + 1200*ms, Drift: 300,
			StandbyLeases: strings.Split(holders, ""), Events: events,
		}
	}
	shrinking := func(c Config) Config {
		c.Shrink = true
		return c
	}
	members := func(names string, c Config) Config {
		c.SyncMembers = strings.Split(names, "")
		return c
	}
	onlyB := func(c Config) Config { return members("ab", c) }
	const a, b, c = 0, 1, 2
	isolate := func(after Time, node int) Event {
		return Event{At: after, Kind: Isolate, Node: node, For: 2 * sc}
	}
	restart := func(node int) Event { return Event{Kind: Crash, Node: node, For: 20 * ms} }
	alone := func(after Time, kind Kind, node int) Event {
		return Event{At: after, Kind: kind, Node: node, Arg: 1} // with k = 0
	}
	return map[string]Config{
		"shrink":           shrinking(race(2, 1, "ab", isolate(0, b))),
		"switchover":       race(2, 1, "ab", Event{Kind: Switchover, Node: b}),
		"active restarts":  race(2, 1, "ab", isolate(0, b), restart(a), alone(30*ms, Promote, a)),
		"member promoted":  race(3, 2, "abc", isolate(0, c), alone(ms, Promote, c)),
		"member lacks it":  race(3, 2, "ab", isolate(0, c), alone(ms, Promote, c)),
		"standby restarts": race(3, 2, "abc", restart(b), isolate(18*ms, c), alone(90*ms, Promote, c)),
		"not required":     race(2, 0, "ab"),
		"third node":       onlyB(race(3, 1, "ab", isolate(0, b), alone(ms, Promote, c))),
		"no member":        members("a", race(2, 0, "ab")),
		"removal":          race(3, 2, "abc", Event{Kind: Remove, Node: c}),
		"forced":           onlyB(race(3, 1, "abc", isolate(0, b), isolate(0, a), alone(ms, Force, c))),
		"forced blindly":   onlyB(race(3, 1, "ab", isolate(0, b), isolate(0, a), alone(ms, Force, c))),
	}
}

// TestStandbyLeaseRaces checks R32 in each of leaseRaces.
func TestStandbyLeaseRaces(t *testing.T) {
	for seed := range envNumber(t, "REPLD_SEEDS", 6) {
		for name, c := range leaseRaces(seed) {
			if r := Run(c, 0); r.Err != nil {
				t.Fatalf("%s, seed %d: %v", name, seed, r.Err)
			}
		}
	}
}

// TestStandbyLeases checks R32 on a fixed number of seeds, or on REPLD_SEEDS.
func TestStandbyLeases(t *testing.T) {
	seeds := envNumber(t, "REPLD_SEEDS", 60)
	all, runs, failed := sweep(func(n uint64) (uint64, bool) {
		return firstStandbyLeaseSeed + n, n < seeds
	})
	for _, r := range failed {
		t.Errorf("%v\n%s", r.Config, Run(r.Config, 60).Report())
	}
	t.Logf("%d seeds: %+v", runs, all)
	if all.LocalReads < 100*runs {
		t.Errorf("standbys answered only %d reads in %d runs", all.LocalReads, runs)
	}
}
