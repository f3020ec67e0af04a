package election

import (
	"testing"

	"repld/failover"
	"repld/internal/group/heartbeat"
	"repld/wal"
)

// newTestLease returns the read lease of one of three voters in epoch 2, with a clock that the test
// controls.
func newTestLease(now *failover.Mono) *Lease {
	l := NewLease(failover.LeaseOptions{Voters: []string{"b", "c"}, Majority: true, Length: 1000, Margin: 100},
		func() failover.Mono { return *now }, func() LeaseSettings { return LeaseSettings{Majority: true} },
		NewConfirmer(ConfirmerOptions{}))
	l.BeginEpoch(2, wal.SyncSet{Version: 1, Members: []string{"b", "c"}, K: 1})
	return l
}

// R14: linearizable reads need acks from a majority, given in this epoch for heartbeats sent in it.
// The acks are valid for the lease duration minus the margin, measured from the send time.
// Faults: C2 (drift between the active's and the voters' clocks: the margin shortens the lease)
func TestReadLease(t *testing.T) {
	t.Parallel()
	now := failover.Mono(5000)
	l := newTestLease(&now)
	for name, a := range map[string]struct {
		ack  heartbeat.Ack
		sent failover.Mono
	}{
		"no support":          {heartbeat.Ack{Epoch: 2}, 5000},
		"another epoch":       {heartbeat.Ack{Supports: true, Epoch: 1}, 5000},
		"sent before it":      {heartbeat.Ack{Supports: true, Epoch: 2}, 4999},
		"a newer epoch by it": {heartbeat.Ack{Supports: true, Epoch: 3}, 5000},
	} {
		l.RecordAck("b", a.ack, a.sent)
		if l.Live() {
			t.Fatalf("%s: the lease lives", name)
		}
	}
	l.RecordAck("b", heartbeat.Ack{Supports: true, Epoch: 2}, 5000)
	for _, c := range []struct {
		at   failover.Mono
		live bool
	}{{5000, true}, {5899, true}, {5900, false}, {6000, false}} {
		if now = c.at; l.Live() != c.live {
			t.Errorf("supported at 5000 for 1000, margin 100: at %d live is %t", c.at, l.Live())
		}
	}
	l.BeginEpoch(3, wal.SyncSet{})
	if now = 5000; l.Live() {
		t.Error("the lease of epoch 2 lives in epoch 3")
	}
}

// R14: a new active waits for a voter's lease to an earlier active, unless that active granted the
// new epoch itself.
func TestWaitsForOlderLease(t *testing.T) {
	t.Parallel()
	now := failover.Mono(5000)
	l := newTestLease(&now)
	l.OnEpochGranted(3, "a", []failover.Answer{{Node: "b", Reachable: true, Epoch: 3, Holder: "a", LeaseOf: "c", LeaseLeft: 700}})
	if until := l.mu.lease.Older(); until != 5700 {
		t.Errorf("c may read until %d, want 5700", until)
	}
	l.OnEpochGranted(4, "a", []failover.Answer{
		{Node: "b", Reachable: true, Epoch: 4, Holder: "a", LeaseOf: "c", LeaseLeft: 700}, {Node: "c", Reachable: true, Epoch: 4, Holder: "a"},
	})
	if until := l.mu.lease.Older(); until > now {
		t.Errorf("c granted the epoch itself, and is waited for until %d", until)
	}
}

// R14: the wait for an older lease ends as soon as the voters know that its holder's process is
// dead, even if the clock does not advance.
func TestOlderLeaseEndsWithItsHolder(t *testing.T) {
	t.Parallel()
	now := failover.Mono(5000)
	l := newTestLease(&now)
	l.OnEpochGranted(3, "a", []failover.Answer{
		{Node: "a", Reachable: true, Epoch: 3, Holder: "a", LeaseOf: "c", LeaseLeft: 1e9}, {Node: "b", Reachable: true, Epoch: 3, Holder: "a", LeaseOf: "c", LeaseLeft: 1e9},
	})
	asked := 0
	err := l.WaitForOlder(t.Context(), func() {
		switch asked++; asked {
		case 1:
			l.RecordOutstanding("a", "", 0)
		case 2:
			l.RecordAck("b", heartbeat.Ack{Supports: true, Epoch: 3, Of: "c", Left: 1e9}, now)
		case 3:
			l.RecordAck("b", heartbeat.Ack{Supports: true, Epoch: 3}, now)
		}
	})
	if err != nil || asked != 3 {
		t.Errorf("%v after asking %d times, want 3: a and b have to know", err, asked)
	}
}
