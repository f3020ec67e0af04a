//go:build integration

package coresim

import "testing"

// TestReverts runs 100, or REPLD_SEEDS, simulations with a VM rollback (R1, R2, R5, R9, R11, R12).
func TestReverts(t *testing.T) {
	seeds := envNumber(t, "REPLD_SEEDS", 100)
	all, runs, failed := sweep(func(n uint64) (uint64, bool) { return firstRevertSeed + n, n < seeds })
	for _, r := range failed {
		t.Error(Shrink(r, 200, 60).Report())
	}
	if t.Logf("%d lives: %+v", runs, all); all.ForgotWrites == 0 || all.RollbacksDetected == 0 || all.Forked == 0 || 4*(all.Forked+all.BrokenPromises) > all.Reverted {
		t.Errorf("a rare state was not reached, or too many lives ended early: %+v", all)
	}
}

// rollbackConfig rolls the active, a, back by half a second and has no other faults.
func rollbackConfig(seed uint64) Config {
	c := Config{Seed: seed, Nodes: 2 + int(seed%2), K: 1, Lagged: -1, Shared: seed/2%2 == 0, Leases: true, WriteInterval: 5 * ms, TimeoutDivisor: 4, Length: 3 * sc}
	c.Elections = c.Shared && c.Nodes > 2
	c.Events = []Event{{At: sc, Kind: Snapshot}, {At: 1500 * ms, Kind: Revert, For: Time(seed) * 20 * ms}}
	return c
}

// R1: rolling back an active whose standbys are connected loses no acked write and needs no
// operator consent.
func TestRevertedActive(t *testing.T) {
	var all Stats
	for seed := range uint64(24) {
		r := Run(rollbackConfig(seed), 100)
		if s := r.Stats; r.Err != nil || s.ForgotWrites != 1 || s.Forked+s.BrokenPromises+s.Excused+s.Consented > 0 {
			t.Fatalf("%+v\n%s", s, r.Report())
		}
		all.add(r.Stats)
	}
	if all.RollbacksDetected == 0 {
		t.Errorf("no active found out: %+v", all)
	}
}

// A limit of R3: a standby rolled back to before it granted an epoch acks the old active again,
// unless it reaches a node that knows the newer epoch.
func TestRevertedPromise(t *testing.T) {
	r := Run(Config{Seed: 1, Nodes: 3, K: 1, Lagged: -1, WriteInterval: 20 * ms, TimeoutDivisor: 4, Length: 8 * sc, Events: []Event{
		{At: 900 * ms, Kind: Snapshot, Node: 2},
		{At: 1000 * ms, Kind: Isolate, Node: 0, For: 1500 * ms},
		{At: 1050 * ms, Kind: Promote, Node: 1},
		{At: 2400 * ms, Kind: Isolate, Node: 1, For: 3 * sc},
		{At: 2410 * ms, Kind: Revert, Node: 2, For: 100 * ms},
	}}, 100)
	if r.Err != nil || r.Stats.BrokenPromises == 0 {
		t.Errorf("%+v\n%s", r.Stats, r.Report())
	}
}

// TestPinnedReverts replays seeds that once failed (R9, R12).
func TestPinnedReverts(t *testing.T) {
	for seed, reached := range map[uint64]func(Stats) int{
		// The active learns of a later epoch that it held.
		9000000295: func(s Stats) int { return s.ForgotWrites },
		// It is seeded after rewriting part of its epoch.
		9000000275: func(s Stats) int { return s.Unsaved },
		// Its log outgrows a candidate's, which would copy it.
		9000004443: func(s Stats) int { return s.RollbacksDetected },
		9000004552: func(s Stats) int { return s.RollbacksDetected },
	} {
		if r := Run(configForSeed(seed), 0); r.Err != nil {
			t.Error(Shrink(r, 200, 60).Report())
		} else if reached(r.Stats) == 0 {
			t.Errorf("seed %d does not reach its rare state any more: %+v", seed, r.Stats)
		}
	}
}

// R1, R5: a rolled-back, isolated active writes until its log is the longest and then steps down.
// No acked write may be lost, whichever node is promoted next.
func TestRevertedLogIsTheLongest(t *testing.T) {
	for candidate := range 2 {
		r := Run(Config{Seed: 1, Nodes: 2, K: 1, Lagged: -1, Shared: true, WriteInterval: 10 * ms, TimeoutDivisor: 4, Length: 6 * sc, Events: []Event{
			{At: 1000 * ms, Kind: Snapshot},
			{At: 1200 * ms, Kind: Isolate, For: 1500 * ms},
			{At: 1210 * ms, Kind: Revert, For: 10 * ms},
			{At: 2400 * ms, Kind: Demote},
			{At: 3000 * ms, Kind: Promote, Node: candidate},
		}}, 100)
		if s := r.Stats; r.Err != nil || s.RollbacksDetected != 1 || s.Forked+s.Excused+s.Consented > 0 {
			t.Errorf("%+v\n%s", s, r.Report())
		}
	}
}
