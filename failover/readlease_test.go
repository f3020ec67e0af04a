package failover

import (
	"testing"

	"repld/wal"
)

// newTestReadLease returns a's lease in epoch 3, given the fence answers of the voters b and c. The
// length is 500 and the margin 50.
func newTestReadLease(majority bool, answers ...Answer) *ReadLease {
	l := NewReadLease(LeaseOptions{Voters: []string{"b", "c"}, Majority: majority, Length: 500, Margin: 50})
	for i := range answers {
		answers[i].Reachable, answers[i].Epoch, answers[i].Holder = true, 3, "a"
	}
	l.Fenced(3, "a", answers, 1000)
	return l
}

func wantSpan(t *testing.T, l *ReadLease, when string, from, until Mono) {
	t.Helper()
	if f, u := l.Span(); f != from || u != until {
		t.Errorf("%s: reads from %d until %d, want from %d until %d", when, f, u, from, until)
	}
}

// R14: a node that was promoted manually without a lease gets one when it reaches the voters again.
// Only then does it learn of their promises to a previous active.
func TestLateLeaseWaitsForOlderOnes(t *testing.T) {
	t.Parallel()
	l := newTestReadLease(true, Answer{Node: "a"})
	l.Begin(3, wal.SyncSet{}, 1000)
	wantSpan(t, l, "nobody reached", 1000, 0)
	l.Acked("b", Support{Epoch: 3, Sent: 2000, For: 500, Of: "c", Left: 400}, 2010)
	wantSpan(t, l, "b owes c 400", 2410, 2450)
	l.Acked("b", Support{Epoch: 3, Sent: 2100, For: 500}, 2110)
	wantSpan(t, l, "b knows that c is gone", 2110, 2550)
	l.Acked("c", Support{Epoch: 3, Sent: 2200, For: 500, Left: 500}, 2210)
	wantSpan(t, l, "c was away and knows nothing", 2110, 2650)
}

// R14: maintenance mode needs no voter's support. Promises to previous actives apply again when it
// ends.
func TestLeaseAfterMaintenance(t *testing.T) {
	t.Parallel()
	l := newTestReadLease(false, Answer{Node: "a"})
	l.Begin(3, wal.SyncSet{}, 1000)
	wantSpan(t, l, "in maintenance", 1000, Forever)
	l.Terms(true, nil, 2000)
	wantSpan(t, l, "afterwards", 1000, 0)
	l.Acked("b", Support{Epoch: 3, Sent: 2000, For: 500, Of: "c", Left: 400}, 2010)
	wantSpan(t, l, "b owes c 400", 2410, 2450)
}

// R14: a voter's reported promise to a previous active also applies to the candidate's next
// attempt, which that voter may not answer.
func TestOutstandingLeasesOutliveAnAttempt(t *testing.T) {
	t.Parallel()
	l := newTestReadLease(false, Answer{Node: "a"}, Answer{Node: "b", LeaseOf: "c", LeaseLeft: 400})
	l.Fenced(4, "a", []Answer{{Node: "a", Reachable: true, Epoch: 4, Holder: "a"}}, 1100)
	if at := l.Older(); at != 1400 {
		t.Errorf("c may read until %d, want 1400", at)
	}
	l.Fenced(5, "a", []Answer{{Node: "a", Reachable: true, Epoch: 5, Holder: "a"}, {Node: "c", Reachable: true, Epoch: 5, Holder: "a"}}, 1200)
	if at := l.Older(); at > 1200 {
		t.Errorf("c granted the epoch itself, and is waited for until %d", at)
	}
	l.Fenced(6, "a", nil, 1300)
	if at := l.Older(); at > 1300 {
		t.Errorf("c granted an epoch before this one, and is waited for until %d", at)
	}
}

// R14: during a rolling configuration change, a voter's promise may be shorter or longer than the
// active's configured lease.
func TestVoterWithAnotherLease(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ says, until Mono }{{200, 2150}, {500, 2450}, {900, 2450}, {0, 2450}} {
		l := newTestReadLease(true)
		l.Begin(3, wal.SyncSet{}, 1000)
		l.Acked("b", Support{Epoch: 3, Sent: 2000, For: c.says}, 2010)
		if _, until := l.Span(); until != c.until {
			t.Errorf("b keeps its promise for %d: reads until %d, want %d", c.says, until, c.until)
		}
	}
}

// R14: voters declared lost are excluded from the majority. A returning voter counts again, and may
// have supported another active in the meantime.
func TestLeaseExcludesLostVoters(t *testing.T) {
	t.Parallel()
	l := newTestReadLease(true, Answer{Node: "a"})
	l.Begin(3, wal.SyncSet{}, 1000)
	l.Away([]string{"b", "c"}, 1500)
	wantSpan(t, l, "a is alone", 1000, Forever)
	l.Away([]string{"c"}, 2000)
	wantSpan(t, l, "b is back", 1000, 0)
	l.Acked("b", Support{Epoch: 3, Sent: 2000, For: 500, Of: "c", Left: 400}, 2010)
	wantSpan(t, l, "b owes c 400", 2410, 2450)
	l.Away(nil, 3000)
	wantSpan(t, l, "c is back: b is enough", 2410, 2450)
}
