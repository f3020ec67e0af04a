package election

import (
	"log/slog"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/failover"
)

// R16: a and the witness w have new disks, and hear from each other before they hear from b.
func TestRebuiltNodeAdmitsRebuiltWitness(t *testing.T) {
	for _, former := range []failover.Lineage{
		{Number: 1, Present: "w1"},
		{Number: 1, Present: "w9"},
		{Number: 2, Present: "w2", Replaced: []string{"w1"}, Votes: true},
	} {
		fail := func(err error) { t.Error(err) }
		a, err := OpenMembers(vfs.NewMem(), "/", "a", "a2", slog.New(slog.DiscardHandler), fail)
		if err != nil {
			t.Fatal(err)
		}
		w := failover.Beat{Node: "w", Inc: "w5", Role: failover.RoleWitness}
		a.MergeHeartbeat(w)
		a.MergeHeartbeat(failover.Beat{Node: "b", Members: &failover.Members{
			Epoch: 3, Change: 1, Incarnations: map[string]failover.Lineage{"w": former},
		}})
		a.MergeHeartbeat(w)

		if err := a.admitPeer("w", w.Inc); err != nil {
			t.Errorf("after %s: %v", former.Present, err)
		}
		if a.admitPeer("w", former.Present) == nil {
			t.Errorf("%s is still admitted", former.Present)
		}
		if a.Get().Incarnations["w"].MayVote(w.Inc) {
			t.Errorf("after %s: w votes before b knows it", former.Present)
		}
	}
}

// R16: after a restore without b and c, both return empty. b is added first, and tells c that it is
// no member. That ends only the data directory that was removed.
func TestRemovalConcernsOneIncarnation(t *testing.T) {
	for removed, want := range map[string]bool{"": false, "c1": false, "c2": true} {
		stopped := false
		c, err := OpenMembers(vfs.NewMem(), "/", "c", "c2", slog.New(slog.DiscardHandler), func(error) { stopped = true })
		if err != nil {
			t.Fatal(err)
		}
		c.MergeHeartbeat(failover.Beat{Node: "b", Members: &failover.Members{
			Epoch: 1003, Change: 2, Left: []string{"c"}, Incarnations: map[string]failover.Lineage{"c": {Present: removed}},
		}})
		if stopped != want || c.Get().IsOut("c") != want {
			t.Errorf("after the removal of %q: stopped = %t, want %t", removed, stopped, want)
		}
	}
}
