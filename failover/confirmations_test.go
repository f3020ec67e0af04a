package failover

import (
	"testing"

	"repld/wal"
)

// R14: a ticket and a record are confirmed by the same nodes that give the lease.
func TestConfirmationsNeedTheQuorumOfTheLease(t *testing.T) {
	sync := func(k int, members ...string) wal.SyncSet { return wal.SyncSet{Members: members, K: k} }
	four := []string{"b", "c", "d", "e"}
	for name, c := range map[string]struct {
		voters   []string
		majority bool
		sets     []wal.SyncSet
		former   []VoterSet
		needs    []string // it is confirmed with the last of these
	}{
		"three data nodes":   {four[:2], true, []wal.SyncSet{sync(1, "b", "c")}, nil, []string{"c"}},
		"a witness":          {[]string{"b", "w"}, true, []wal.SyncSet{sync(1, "b")}, nil, []string{"w", "b"}},
		"five nodes, k = 1":  {four, true, []wal.SyncSet{sync(1, four...)}, nil, []string{"b", "e"}},
		"automatic, k = 0":   {four[:2], true, []wal.SyncSet{sync(0)}, nil, []string{"b"}},
		"manual, k = 1":      {four, false, []wal.SyncSet{sync(1, four...)}, nil, []string{"unknown", "d"}},
		"a pending sync set": {four[:2], true, []wal.SyncSet{sync(1, "b"), sync(1, "c")}, nil, []string{"b", "c"}},
		"former voters": {
			four[:2], true, []wal.SyncSet{sync(1, "b", "c")},
			[]VoterSet{{Others: []string{"c", "d"}, Self: true}}, []string{"b", "d"},
		},
	} {
		lease := NewLease(LeaseOptions{Voters: c.voters, Majority: c.majority})
		lease.SetSync(c.sets...)
		lease.Ask(c.former)
		var confirmations Confirmations
		confirmations.Follow(2, lease.Quorum())
		ticket := confirmations.Issue()
		for i, node := range c.needs {
			confirmations.Answered(node, 2, ticket)
			confirmations.Stored(node, 7)
			want := i == len(c.needs)-1
			if got := confirmations.Confirmed() == ticket; got != want {
				t.Errorf("%s: after %v, the ticket is confirmed: %t", name, c.needs[:i+1], got)
			}
			if got := confirmations.ConfirmedLSN() == 7; got != want {
				t.Errorf("%s: after %v, the record is confirmed: %t", name, c.needs[:i+1], got)
			}
		}
	}
}

// R14: an answer confirms neither a later ticket nor one of another epoch.
func TestAnswerCoversOnlyEarlierTickets(t *testing.T) {
	quorum := LeaseQuorum{{nodes: []string{"b", "c"}, need: 1}}
	var c Confirmations
	c.Follow(2, quorum)
	first := c.Issue()
	covered := c.Issued()
	second := c.Issue()
	c.Answered("b", 2, covered)
	c.Answered("c", 1, second)
	c.Answered("c", 3, second)
	c.Stored("b", 9)
	if got := c.Confirmed(); got != first {
		t.Errorf("tickets up to %d are confirmed, want %d", got, first)
	}
	c.Follow(3, quorum)
	if ticket, lsn := c.Confirmed(), c.ConfirmedLSN(); ticket != 0 || lsn != 0 {
		t.Errorf("ticket %d and LSN %d are still confirmed in the next epoch", ticket, lsn)
	}
	c.Follow(3, nil)
	if got := c.Confirmed(); got != second {
		t.Errorf("an empty quorum has confirmed the tickets up to %d, want %d", got, second)
	}
}
