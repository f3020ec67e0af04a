package sharding

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/failover"
	"repld/internal/base/slots"
	"repld/internal/operate/admin"
	"repld/internal/operate/shardrestore"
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
	from.transport(to.o.Self).RegisterProtocol("http", directPoll{from, to})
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
	d.SetRestoredCopy("g1", "NEWER")
	if !d.replacesCopy(*adding, copyOf("NEW", 2)) || d.replacesCopy(*adding, copyOf("NEWER", 0)) {
		t.Error("a restored copy must close every copy but itself")
	}
}

// R23: a group that has recovered, or was restored by someone else, is not replaced without
// consent.
func TestRestoreNeedsConsent(t *testing.T) {
	d := NewDirectory(twoGroupOptions("a"))
	blank := historyReport("EMPTY", 1, "a")
	blank.State = admin.SlotsUnclaimed
	d.setLocal("g1", blank)
	if empty, err := d.AdmitRestore("g1", shardrestore.Record{}); fmt.Sprint(empty, err) != "[EMPTY] <nil>" {
		t.Errorf("without data: %v, %v", empty, err)
	}
	receiveReport(d, historyReport("LIVE", 3, "b"))
	d.mu.polled[Endpoint{"b", "b"}] = pollResult{Version: 1, Groups: d.mu.polled[Endpoint{"b", "b"}].Groups}
	for _, r := range []shardrestore.Record{{Replaces: []string{"LIVE"}}, {Forced: true, Replaces: []string{"OLD"}}} {
		if _, err := d.AdmitRestore("g1", r); err == nil {
			t.Errorf("%+v is admitted", r)
		}
	}
	if _, err := d.AdmitRestore("g1", shardrestore.Record{Forced: true, Replaces: []string{"LIVE"}}); err != nil {
		t.Error(err)
	}
	if err := d.checkStopped(t.Context(), "g1", "NEW", shardrestore.Record{Replaces: []string{"LIVE"}}); !errors.Is(err, ErrStillRunning) {
		t.Errorf("a copy from a stopped node replaces a running group: %v", err)
	}
	if err := d.CheckRestore("g1"); !strings.Contains(fmt.Sprint(err), "node b runs a release") {
		t.Errorf("with a node of an older release: %v", err)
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

// R23: silence does not prove that the former members have stopped.
func TestRestoreWaitsForSilentMembers(t *testing.T) { bubble.Test(t, testRestoreWaitsForSilentMembers) }
func testRestoreWaitsForSilentMembers(t *testing.T) {
	options := twoGroupOptions("a")
	options.Groups[0].First = []string{"a", "b", "c"}
	d := NewDirectory(options)
	record := shardrestore.Record{Replaces: []string{"OLD"}, Add: []shardrestore.Member{{Name: "b"}, {Name: "x"}}}
	nodes, _ := d.dataNodes()
	for _, e := range nodes {
		d.mu.polled[e] = pollResult{err: context.DeadlineExceeded}
	}
	if err := d.checkStopped(t.Context(), "g1", "NEW", record); !strings.Contains(fmt.Sprint(err), "may still run on b and c") {
		t.Errorf("while both are silent: %v", err)
	}
	forced := record
	forced.Forced = true
	if err := d.checkStopped(t.Context(), "g1", "NEW", forced); err != nil {
		t.Errorf("with --force: %v", err)
	}
	d.mu.polled[Endpoint{"b", "b"}] = pollResult{Version: 1, Replaced: replacedHistories{}}
	if err := d.checkStopped(t.Context(), "g1", "NEW", record); err == nil {
		t.Error("b counts as empty, although it has not opened the group")
	}
	d.mu.callers["b"] = caller{at: time.Now(), waiting: []string{"g1"}}
	if err := d.checkStopped(t.Context(), "g1", "NEW", record); err != nil {
		t.Errorf("once b has answered without a copy: %v", err)
	}
	d.setWaiting("g1", true)
	if _, err := d.AdmitRestore("g1", record); !strings.Contains(fmt.Sprint(err), "node c may still have data") {
		t.Errorf("the only copy is replaced without consent: %v", err)
	}

	lagged := historyReport("OLD", 2, "c")
	lagged.State, lagged.Open, lagged.Unapplied = admin.SlotsUnclaimed, false, true
	receiveReport(d, lagged)
	if _, err := d.AdmitRestore("g1", record); !strings.Contains(fmt.Sprint(err), "node c may still have data") {
		t.Errorf("a lagged copy that has applied nothing yet: %v", err)
	}
	delete(d.mu.polled, Endpoint{"c", "c"})

	// This node has a new disk, and only b remembers that the group has moved.
	d.mu.callers["c"] = d.mu.callers["b"]
	moved := memberCache{"g1": {{Node: "a"}, {Node: "d"}, {Node: "e"}}}
	d.mu.polled[Endpoint{"b", "b"}] = pollResult{Version: 2, Replaced: replacedHistories{}, Members: moved}
	if _, err := d.AdmitRestore("g1", record); !strings.Contains(fmt.Sprint(err), "node d may still have data") {
		t.Errorf("after a move: %v", err)
	}
}

// directoryWith returns the directory of a, to which the other members of g1, b and c, have
// answered: each with its report, or else that it has no copy.
func directoryWith(reports ...*report) *Directory {
	options := twoGroupOptions("a")
	options.Groups[0].First = []string{"a", "b", "c"}
	d := NewDirectory(options)
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, node := range []string{"b", "c"} {
		blank := report{GroupPlacement: admin.GroupPlacement{Group: "g1", State: admin.SlotsUnclaimed}}
		d.mu.polled[Endpoint{node, node}] = pollResult{Version: 1, Replaced: replacedHistories{}, Groups: map[string]report{"g1": blank}}
	}
	for _, r := range reports {
		d.mu.polled[Endpoint{r.Active, r.Active}].Groups["g1"] = *r
	}
	d.rebuildLocked()
	return d
}

// standbyReport returns the report of a node that has a copy of g1, and no active.
func standbyReport(node, history string) *report {
	r := historyReport(history, 2, "a", "b", "c")
	r.Active, r.Open = node, false
	return r
}

// unappliedReport is like standbyReport, but the node has not applied the slot record.
func unappliedReport(node, history string) *report {
	r := standbyReport(node, history)
	r.State, r.Unapplied = admin.SlotsUnclaimed, true
	return r
}

// R23: a log counts as data before it is applied, also if another node has the best report.
func TestUnappliedLogIsData(t *testing.T) {
	empty := historyReport("EMPTY", 1, "b")
	empty.State = admin.SlotsUnclaimed
	d := directoryWith(empty, unappliedReport("c", "OLD"))
	if g := d.Placement().Groups[0]; !g.Unapplied || g.Active != "b" {
		t.Errorf("the placement is %+v", g)
	}
	if node, _ := d.stillRunning("g1", "NEW", shardrestore.Record{Replaces: []string{"OLD"}}); node != "c" {
		t.Errorf("a copy from a stopped node is refused because of %q, want c", node)
	}
	if err := d.MarkReplaced("g1", "OLD"); err != nil || d.Placement().Groups[0].Unapplied {
		t.Errorf("the log of a replaced history counts (%v)", err)
	}
}

// R23: a copy from a stopped node displaces no history without consent, whichever history its
// archive belongs to.
func TestAdmitCopy(t *testing.T) { bubble.Test(t, testAdmitCopy) }
func testAdmitCopy(t *testing.T) {
	const opened, refused, waits = "<nil>", "was still running", "may still run on c"
	plain := &shardrestore.Record{Replaces: []string{"OLD"}}
	forced := &shardrestore.Record{Replaces: []string{"OLD"}, Forced: true}
	live, old := standbyReport("b", "LIVE"), standbyReport("b", "OLD")
	for name, tc := range map[string]struct {
		record   *shardrestore.Record
		reports  []*report
		replaced string // by an earlier restore
		want     string
	}{
		"no restore":                     {nil, []*report{live}, "", opened},
		"all copies are lost":            {plain, nil, "", opened},
		"the archived history":           {plain, []*report{old}, "", refused},
		"the archived history, forced":   {forced, []*report{old}, "", opened},
		"a former member returns":        {plain, []*report{old}, "OLD", opened},
		"its own history":                {plain, []*report{standbyReport("b", "NEW"), standbyReport("c", "NEW")}, "", opened},
		"another history":                {plain, []*report{live}, "", refused},
		"another history, forced":        {forced, []*report{live}, "", refused},
		"the history of another restore": {plain, []*report{live}, "OLD", refused},
		"an archive without a history":   {new(shardrestore.Record), []*report{live}, "", refused},
		"another unapplied log":          {plain, []*report{unappliedReport("c", "LIVE")}, "", waits},
		"another unapplied log, forced":  {forced, []*report{unappliedReport("c", "LIVE")}, "", opened},
	} {
		d, dir := directoryWith(tc.reports...), t.TempDir()
		err := d.MarkReplaced("g1", tc.replaced)
		if err == nil && tc.record != nil {
			err = shardrestore.WriteRecord(vfs.Default, dir, *tc.record)
		}
		if err != nil {
			t.Fatal(err)
		}
		if err := d.AdmitCopy(t.Context(), "g1", dir, "NEW"); !strings.Contains(fmt.Sprint(err), tc.want) {
			t.Errorf("%s: got %v, want %s", name, err, tc.want)
		}
		if got, want := d.IsReplaced("g1", "OLD"), tc.replaced != "" || tc.record != nil && tc.want == opened; got != want {
			t.Errorf("%s: OLD is replaced: %t", name, got)
		}

		// After a restart, an admission and a refusal hold whatever the other nodes report.
		restarted, want := directoryWith(), tc.want
		if tc.want == opened {
			restarted = directoryWith(live)
		} else if tc.want == waits {
			want = opened
		}
		if err := restarted.AdmitCopy(t.Context(), "g1", dir, "NEW"); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s, after a restart: got %v, want %s", name, err, want)
		}
	}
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

// R25: a standby of release 0.3.0 redirects reads after READONLY, and one that is cut off from the
// active cannot answer them.
func TestListedReplicasAnswer(t *testing.T) {
	d := NewDirectory(twoGroupOptions("b"))
	d.mu.polled[Endpoint{"c", "c"}] = pollResult{Version: 1}
	r := historyReport("H", 2, "a", "b", "c")
	for i := range r.Members {
		r.Members[i].Client, r.Members[i].Online = r.Members[i].Node+":6379", true
	}
	receiveReport(d, r)
	replicas := d.Map().Group("g1").Replicas
	if len(replicas) != 2 || replicas[0].Health != slots.Online || replicas[1].Health != slots.Loading {
		t.Errorf("replicas: %+v", replicas)
	}

	own := *r
	own.Open, own.cutOff = false, true
	d.setLocal("g1", &own)
	if replicas := d.Map().Group("g1").Replicas; replicas[0].Health != slots.Loading {
		t.Errorf("b lists itself although it does not reach the active: %+v", replicas)
	}
}
