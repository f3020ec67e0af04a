//go:build integration

package coresim

import "testing"

// forgottenPromiseConfig restarts a node right after it grants an epoch, so that it forgets whose
// heartbeats it acked. Either voter b restarts and candidate c retries, or c restarts and b is
// promoted. The active, a, is isolated throughout.
func forgottenPromiseConfig(seed uint64) Config {
	c := Config{Seed: seed, Nodes: 3, K: 1, Lagged: -1, Shared: true, Leases: true, Elections: seed/2%2 == 0, WriteInterval: 2 * ms, TimeoutDivisor: 4, Length: 2 * sc}
	killed, next := 1, 2
	if seed%2 == 0 {
		killed, next = 2, 1
		// a's lease depends on c alone.
		c.Events = append(c.Events, Event{At: 700 * ms, Kind: Cut, Node: 0, Peer: 1, For: 3 * sc, Arg: 1})
	}
	c.Events = append(c.Events,
		Event{At: 1000 * ms, Kind: Isolate, Node: 0, Peer: 1, For: 2 * sc},
		Event{At: 1005 * ms, Kind: Promote, Node: 2},
		// Between the grant and opening to clients.
		Event{At: 1006*ms + Time(seed/4)*500*us, Kind: Crash, Node: killed, For: 20 * ms})
	for i := range Time(8) {
		c.Events = append(c.Events, Event{At: 1080*ms + i*40*ms, Kind: Promote, Node: next})
	}
	return c
}

// shortenedLeaseConfig isolates the active, a, restarts its only supporting voter with a shorter
// lease, and then promotes b.
func shortenedLeaseConfig(seed uint64) Config {
	c := Config{Seed: seed, Nodes: 3, K: 1, Lagged: -1, Shared: true, Leases: true, WriteInterval: 2 * ms, TimeoutDivisor: 4, Length: 2 * sc}
	c.Events = []Event{
		{At: 700 * ms, Kind: Cut, Node: 0, Peer: 1, For: 3 * sc, Arg: 1},
		{At: 1000 * ms, Kind: Isolate, Node: 0, Peer: 1, For: 2 * sc},
		{At: 1001 * ms, Kind: Reconfigure, Node: 2, For: 41 * ms}, // the shortest lease
		{At: 1100*ms + Time(seed%20)*10*ms, Kind: Promote, Node: 1},
	}
	return c
}

// falseDeathConfig resets the active's links and then promotes b, which cannot reach it. If resets
// were taken as proof of death, b would serve while the active still holds its lease.
func falseDeathConfig(seed uint64) Config {
	c := Config{Seed: seed, Nodes: 3, K: 1, Lagged: -1, Shared: true, Leases: true, Elections: seed%2 == 0, WriteInterval: 2 * ms, TimeoutDivisor: 4, Length: 2 * sc}
	c.Events = []Event{{At: 1000 * ms, Kind: Resets, Node: 0, Peer: 1}, {At: 1003*ms + Time(seed%40)*ms, Kind: PartitionAndPromote, Node: 1, Peer: 0, For: sc}}
	return c
}

// TestForgottenPromise checks that a candidate still waits for the old active's lease (R14). A
// DrawLeases run found this bug.
func TestForgottenPromise(t *testing.T) {
	read, promoted := 0, 0
	for seed := range uint64(320) {
		c := forgottenPromiseConfig(seed / 2)
		if seed%2 == 1 {
			c = shortenedLeaseConfig(seed / 2)
		}
		r := Run(c, 200)
		if r.Err != nil {
			t.Fatal(r.Report())
		}
		read, promoted = read+r.Stats.Read, promoted+r.Stats.Promotions
	}
	if read == 0 || promoted < 200 {
		t.Errorf("%d reads, %d promotions: nothing was shown", read, promoted)
	}
}
