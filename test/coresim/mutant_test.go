//go:build integration

package coresim

import (
	"os"
	"slices"
	"strings"
	"testing"
)

// leaseMutants are caught only by runs with leases.
var leaseMutants = []Mutant{NoLease, NoLeaseWait, ResetIsProof, VoteForAll}

// standbyLeaseMutants names the entry of leaseRaces that catches each.
var standbyLeaseMutants = map[Mutant]string{
	ForgetGrants:           "active restarts",
	PromotionIgnoresLeases: "third node",
	ForceIgnoresLeases:     "forced",
}

// maxSeeds is the number of seeds within which a mutant must be caught.
const maxSeeds = 6000

// knownSeeds catch the mutants that most seeds miss, and are tried first to save time. If one stops
// working after a change, the test searches for another and logs it.
var knownSeeds = map[Mutant]uint64{
	CommitAfterFence: 2424, IgnoreEpoch: 1225, KeepWipedAcks: 1776, CountNonVoter: 364, SettleUnrecorded: 64, ForgetLease: 762,
}

// TestMutantsAreCaught checks that the simulation detects each deliberately broken rule. With
// NIGHTLY=1 it does not use the known seeds.
func TestMutantsAreCaught(t *testing.T) {
	for _, m := range Mutants() {
		t.Run(strings.ReplaceAll(string(m), " ", "-"), func(t *testing.T) {
			t.Parallel()
			if seed, ok := knownSeeds[m]; ok && os.Getenv("NIGHTLY") == "" {
				if r := runMutant(m, seed); r.Err != nil {
					t.Logf("seed %d: %v", seed, r.Err)
					return
				}
				t.Logf("seed %d does not catch it any more: put the one that follows into known", seed)
			}
			for seed := range uint64(maxSeeds) {
				if r := runMutant(m, seed); r.Err != nil {
					t.Logf("seed %d: %v", seed, r.Err)
					return
				}
			}
			t.Errorf("not found out in %d seeds", maxSeeds)
		})
	}
}

// TestShrink checks that a failed run shrinks to a few events that violate the same rule, with a
// readable trace.
func TestShrink(t *testing.T) {
	r := runMutant(CutUnsaved, 4)
	for seed := uint64(0); r.Err == nil && seed < maxSeeds; seed++ {
		r = runMutant(CutUnsaved, seed)
	}
	if r.Err == nil {
		t.Fatal("no seed fails")
	}
	small := Shrink(r, 60, 40)
	t.Logf("%d events became %d:\n%s", len(r.Config.Events), len(small.Config.Events), small.Report())
	if small.Err == nil || rule(small.Err) != rule(r.Err) {
		t.Errorf("%v became %v", r.Err, small.Err)
	}
	if n := len(small.Config.Events); n > len(r.Config.Events)/2 || len(small.Trace) > 40 {
		t.Errorf("%d events became %d, with %d lines of trace", len(r.Config.Events), n, len(small.Trace))
	}
}

func runMutant(m Mutant, seed uint64) Result {
	c := Draw(seed)
	if seed%2 == 1 {
		c = DrawHarsh(seed)
	}
	if slices.Contains(leaseMutants, m) {
		c = DrawLeases(seed)
	}
	if m == ForgetPromise { // nothing else restarts voters at the right moment often enough
		c = forgottenPromiseConfig(seed)
	}
	if m == ForgetLease {
		c = shortenedLeaseConfig(seed)
	}
	if m == ResetIsProof {
		c = falseDeathConfig(seed)
	}
	if m == EarlyConfirmation {
		c = deposedConfig(seed, Freeze, true)
	}
	if m == ServeAfterRollback {
		c = rollbackConfig(seed)
	}
	if m == EarlyRemoval {
		c = DrawRemovals(seed)
	}
	if race, ok := standbyLeaseMutants[m]; ok {
		c = leaseRaces(seed)[race]
	}
	if m == LeaseFromArrival || m == ChangeIgnoresLeases {
		c = DrawStandbyLeases(seed)
	}
	c.Mutant = m
	return Run(c, 0)
}

// TestCareless covers a limit of R2 and R11. A wiped node has forgotten its promise to the new
// active, so if it reaches only a deposed active, it helps that one commit. No node can detect
// this, but an operator can avoid it by first checking that the others are up and agree. The test
// checks that the simulation finds the violation, and that this precaution, which all other runs
// take, prevents it.
func TestCareless(t *testing.T) {
	c := Config{
		Seed: 1, Nodes: 3, K: 1, Lagged: -1, WriteInterval: 20 * ms, TimeoutDivisor: 4, Length: 8 * sc,
		Events: []Event{
			{At: 1000 * ms, Kind: Isolate, Node: 0, Peer: 1, For: 1500 * ms},
			{At: 1050 * ms, Kind: Promote, Node: 1, Peer: 0}, // epoch 2, granted by c
			{At: 2400 * ms, Kind: Cut, Node: 1, Peer: 2, For: 3 * sc, Arg: 1},
			{At: 2400 * ms, Kind: Cut, Node: 1, Peer: 0, For: 3 * sc, Arg: 1},
			// Reaches a, which is still active in epoch 1.
			{At: 2410 * ms, Kind: Wipe, Node: 2, Peer: 0, For: 100 * ms},
		},
	}
	for _, shared := range []bool{false, true} {
		for _, careless := range []bool{true, false} {
			c.Shared, c.RestartWipedEarly = shared, careless
			r := Run(c, 300)
			if found := r.Err != nil && rule(r.Err) == "R11"; found != careless || r.Err != nil && !found {
				t.Errorf("shared token %v, careless %v: %v\n%s", shared, careless, r.Err, r.Report())
			}
		}
	}
}
