package sharding

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"repld/failover"
	"repld/internal/base/slots"
	"repld/internal/operate/admin"
	"repld/test/support/bubble"
	"repld/wal"
)

func historyReport(history string, epoch wal.Epoch, members ...string) *report {
	r := activeReport("g1", admin.SlotsServing, members...)
	r.History, r.Epoch, r.MembersEpoch = history, epoch, epoch
	return r
}

// pollInBackground lets from poll to until the test ends, and waits for the first answer.
func pollInBackground(t *testing.T, from, to *Directory) {
	from.Transport(to.o.Self).(*http.Transport).RegisterProtocol("http", directPoll{from, to})
	go from.poll(t.Context(), to.o.Self)
	time.Sleep(time.Millisecond)
}

// A node learns of a restore from any data node and keeps that over a restart. A former member then
// counts for nothing, even as an active with a higher epoch.
func TestReplacedHistoryIsRefused(t *testing.T) { bubble.Test(t, testReplacedHistoryIsRefused) }
func testReplacedHistoryIsRefused(t *testing.T) {
	const former = "GOLDEN234567"
	a, options := NewDirectory(twoGroupOptions("a")), twoGroupOptions("b")
	options.ReplacedFile = filepath.Join(t.TempDir(), "replaced.json")
	if err := a.MarkReplaced("g1", former); err != nil {
		t.Fatal(err)
	}
	pollInBackground(t, NewDirectory(options), a)
	stored, err := os.ReadFile(options.ReplacedFile)
	golden, goldenErr := os.ReadFile("testdata/replaced.json")
	if string(stored) != string(golden) || errors.Join(err, goldenErr) != nil {
		t.Errorf("the stored form is %s (%v, %v)", stored, err, goldenErr)
	}

	b, restored := NewDirectory(options), historyReport("NEW", 2, "a")
	receiveReport(b, historyReport(former, 9, "c", "b"))
	if g := b.Placement().Groups[0]; g.Open || g.Active != "" {
		t.Errorf("the former member is believed: %+v", g)
	}
	receiveReport(b, restored)
	if g := b.Placement().Groups[0]; g.Active != "a" || b.otherHistory(*restored) != "" {
		t.Errorf("the former member displaces the restored group: %+v", g)
	}
	if text := b.replacedActive("g1"); !strings.Contains(text, "node c is active") {
		t.Errorf("no alarm about a former member of an older release: %q", text)
	}
}

func TestReplacesCopy(t *testing.T) {
	d := NewDirectory(twoGroupOptions("b"))
	alone, adding := historyReport("NEW", 2, "a"), historyReport("NEW", 2, "a", "b")
	copyOf := func(history string, epoch wal.Epoch) *failover.Members {
		return &failover.Members{Epoch: epoch, Cluster: failover.ClusterID{ID: history}}
	}
	if d.replacesCopy(*alone, copyOf("", 0)) || d.MarkReplaced("g1", "OLD") != nil {
		t.Error("a blank copy is closed without a restore")
	}
	for name, tc := range map[string]struct {
		best *report
		own  *failover.Members
		want bool
	}{
		"former copy":                 {&report{GroupPlacement: admin.GroupPlacement{Group: "g1"}}, copyOf("OLD", 9), true},
		"blank":                       {alone, copyOf("", 0), true},
		"blank, knows the id":         {alone, copyOf("NEW", 0), true},
		"invited":                     {adding, copyOf("", 0), false},
		"member":                      {adding, copyOf("NEW", 2), false},
		"restored at the same time":   {alone, copyOf("RIVAL", 0), false},
		"blank, and nothing restored": {activeReport("g1", admin.SlotsUnclaimed, "a"), copyOf("", 0), false},
	} {
		if got := d.replacesCopy(*tc.best, tc.own); got != tc.want {
			t.Errorf("%s: got %t", name, got)
		}
	}
}

// R23: the placement shows a log that is not applied, also if another node has the best report.
func TestUnappliedLogIsData(t *testing.T) {
	empty, unapplied := historyReport("EMPTY", 1, "b"), historyReport("OLD", 2, "c")
	empty.State, unapplied.State = admin.SlotsUnclaimed, admin.SlotsUnclaimed
	unapplied.Open, unapplied.Unapplied = false, true
	d := NewDirectory(twoGroupOptions("a"))
	receiveReport(d, empty)
	receiveReport(d, unapplied)
	if g := d.Placement().Groups[0]; !g.Unapplied || g.Active != "b" {
		t.Errorf("the placement is %+v", g)
	}
	if err := d.MarkReplaced("g1", "OLD"); err != nil || d.Placement().Groups[0].Unapplied {
		t.Errorf("the log of a replaced history counts (%v)", err)
	}
}

// A restored node adds a member only once that has no copy.
func TestMemberIsInvitedWhenItWaits(t *testing.T) { bubble.Test(t, testMemberIsInvitedWhenItWaits) }
func testMemberIsInvitedWhenItWaits(t *testing.T) {
	a, b := NewDirectory(twoGroupOptions("a")), NewDirectory(twoGroupOptions("b"))
	expect := func(want string) {
		t.Helper()
		time.Sleep(2 * pollTimeout)
		if got := a.cannotInvite("g1", "b"); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
	expect("b is unreachable, and is added when it returns")
	pollInBackground(t, b, a)
	expect("b has not closed its former copy")
	ctx, cancel := context.WithCancel(t.Context())
	go func() { _, _ = b.AwaitMembership(ctx, "g1") }()
	expect("")
	cancel()
	expect("b has not closed its former copy")
	a.mu.Lock()
	a.recordStandingLocked("b", standing{Removed: true, Version: 1})
	a.mu.Unlock()
	expect("b has been removed from the cluster")
}

func TestMachineThatLeftCannotRestore(t *testing.T) {
	d := NewDirectory(twoGroupOptions("c"))
	live := historyReport("LIVE", 3, "a", "b", "c")
	live.Members[2].Stage = admin.StageLeft
	receiveReport(d, live)
	if err := d.CheckRestore("g1"); !strings.Contains(fmt.Sprint(err), "has left all groups") {
		t.Errorf("got %v", err)
	}
}

// Of two restores, the one that has never served gives way, and does not stop the other.
func TestRestoreThatLoses(t *testing.T) {
	winner, loser := historyReport("WINNER", 2, "b", "c"), historyReport("LOSER", 2, "a")
	loser.State = admin.SlotsRestoring
	a, b := NewDirectory(twoGroupOptions("a")), NewDirectory(twoGroupOptions("b"))
	receiveReport(b, loser)
	if other := b.otherHistory(*winner); other != "" {
		t.Errorf("the winner stops because of %s", other)
	}
	own := &failover.Members{Epoch: 2, Cluster: failover.ClusterID{ID: "LOSER"}}
	a.setLocal("g1", loser)
	receiveReport(a, winner)
	if !a.losesToOtherRestore("g1", own, nil) || a.AwaitHistory(t.Context(), "g1", "LOSER") == nil {
		t.Error("the loser keeps waiting")
	}
	a.setLocal("g1", historyReport("LOSER", 2, "a"))
	if a.losesToOtherRestore("g1", own, nil) {
		t.Error("a copy that has served is closed")
	}

	// Each of a pair waits for the other.
	rival := historyReport("RIVAL", 2, "b")
	rival.State = admin.SlotsRestoring
	a.setLocal("g1", loser)
	receiveReport(a, rival)
	b.setLocal("g1", rival)
	withWitness := &failover.Members{Voters: []string{"b", "w"}, Cluster: failover.ClusterID{ID: "RIVAL"}}
	known := failover.Roster{{Name: "a"}, {Name: "b"}, {Name: "w", Witness: true}}
	if a.losesToOtherRestore("g1", own, known) || !b.losesToOtherRestore("g1", withWitness, known) {
		t.Error("exactly the node with the higher name must give way")
	}
}

// R25: a standby that is cut off from the active cannot answer reads after READONLY.
func TestListedReplicasAnswer(t *testing.T) {
	d := NewDirectory(twoGroupOptions("b"))
	r := historyReport("H", 2, "a", "b", "c")
	for i := range r.Members {
		r.Members[i].Client, r.Members[i].Online = r.Members[i].Node+":6379", true
	}
	receiveReport(d, r)
	replicas := d.Map().Group("g1").Replicas
	if len(replicas) != 2 || replicas[0].Health != slots.Online || replicas[1].Health != slots.Online {
		t.Errorf("replicas: %+v", replicas)
	}

	own := *r
	own.Open, own.cutOff = false, true
	d.setLocal("g1", &own)
	if replicas := d.Map().Group("g1").Replicas; replicas[0].Health != slots.Loading {
		t.Errorf("b lists itself although it does not reach the active: %+v", replicas)
	}
}
