//go:build integration

package coresim

import "testing"

// deposedConfig cuts off the active, a, while its lease seems valid to it and no longer binds the
// voters: a fault of the given kind stops its clocks, or makes it look dead.
func deposedConfig(seed uint64, kind Kind, confirmed bool) Config {
	c := Config{
		Seed: seed, Nodes: 3, K: 1, Lagged: -1, Shared: true, Leases: true, Elections: true, Confirmed: confirmed,
		WriteInterval: 2 * ms, TimeoutDivisor: 4, Length: 4 * sc,
	}
	at := 1500*ms + Time(seed%100)*ms
	c.Events = []Event{
		{At: at, Kind: Isolate, Node: 0, Peer: 1, For: 2 * sc},
		{At: at, Kind: kind, Node: 0, For: 1500 * ms},
	}
	return c
}

// R14, R41: both faults give stale reads under a lease, and none with confirmations.
// Faults: C3 (simulated: all clocks of the machine paused), W16 (simulated: a firewall resets)
func TestConfirmedReadsNeedNoClock(t *testing.T) {
	for _, kind := range []Kind{Freeze, Reject} {
		var leased, confirmed Stats
		for seed := range uint64(20) {
			for _, total := range []*Stats{&leased, &confirmed} {
				r := Run(deposedConfig(seed, kind, total == &confirmed), 200)
				if r.Err != nil {
					t.Fatal(r.Report())
				}
				total.add(r.Stats)
			}
		}
		t.Logf("%s: %d of %d reads under a lease were stale, and none of %d confirmed ones",
			kind, leased.StaleLeaseReads, leased.Read, confirmed.Read)
		if leased.StaleLeaseReads == 0 || confirmed.Read == 0 {
			t.Errorf("%s: nothing was shown", kind)
		}
	}
}
