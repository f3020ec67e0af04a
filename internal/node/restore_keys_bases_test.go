//go:build integration

package node

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"repld/internal/operate/admin"
	"repld/test/support/bubble"
)

// R35, R37: the archive has the base, the target and the start, after the log has lost all three.
func TestRestoreKeysFromArchive(t *testing.T) { bubble.Test(t, testRestoreKeysFromArchive) }
func testRestoreKeysFromArchive(t *testing.T) {
	nodes, _ := newArchivingCluster(t, withSmallLog(128<<10))
	a := nodes.nodes["a"]
	c := a.inlineClient()
	c.runAll("MSET k:1 old k:2 old")
	a.backup(t)
	c.runAll("SET k:1 new; sleep")
	before := time.Now()
	c.runAll("sleep; DEL k:1 k:2")
	a.fillArchived(t, 1<<20)
	req := a.keysBefore("DEL k:*", "k:*")
	for _, to := range []admin.KeyTargetRequest{{ToTime: before}, {ToLSN: req.LSN}, {Before: "ANY k:*", Since: before}} {
		if other, err := a.findKeys(to); err != nil || other.LSN != req.LSN || other.Hash != req.Hash {
			t.Errorf("%+v has the target %+v, want %+v: %v", to, other, req, err)
		}
	}
	c.runAll("SET k:2 1; DEL k:2")
	a.fillArchived(t, 1<<20)
	got := a.expectKeys(req, admin.KeyCounts{Restored: 1, Deleted: 1})
	if !strings.HasPrefix(got.Base, "backup") || a.logStart().LSN <= req.Start.LSN {
		t.Errorf("the base is %s, and the log starts at %s", got.Base, a.logStart())
	}
	c.runAll("GET k:1 = new")
}

// R37: a gap after the target does not hide it, but may hide outdated keys.
func TestRestoreKeysBeforeGap(t *testing.T) { bubble.Test(t, testRestoreKeysBeforeGap) }
func testRestoreKeysBeforeGap(t *testing.T) {
	nodes, dir := newArchivingCluster(t, withSmallLog(128<<10))
	a := nodes.nodes["a"]
	a.mustSet("k")
	a.backup(t)
	a.inlineClient().runAll("SET other 1; DEL k")
	a.fillArchived(t, 64<<10)
	firstLost := a.logEnd().LSN + 1
	a.fillArchived(t, 1<<20)
	lost, err := filepath.Glob(filepath.Join(dir, fmt.Sprintf("shop/default/log/%020d-*", firstLost)))
	if err != nil || len(lost) != 1 || os.Remove(lost[0]) != nil {
		t.Fatalf("%v, %v", lost, err)
	}
	req := a.keysBefore("DEL k", "k")
	to := admin.KeyTargetRequest{Start: req.Start, Keys: req.Keys, Before: "DEL k", Revision: req.Revision}
	if found, err := admin.FindKeyTarget.Run(t.Context(), a.api(), to, nil); err != nil || !found.MoreOutdated {
		t.Errorf("got %+v, %v", found, err)
	}
	a.expectKeys(req, admin.KeyCounts{Restored: 1})
}

// R37: without an archive, a restore reaches as far as a checkpoint and the log, and no further.
func TestRestoreKeysWithoutArchive(t *testing.T) { bubble.Test(t, testRestoreKeysWithoutArchive) }
func testRestoreKeysWithoutArchive(t *testing.T) {
	nodes := startThreeNodes(t, withSmallLog(256<<10))
	a, b := nodes.nodes["a"], nodes.nodes["b"]
	expectReason := func(err error, want string) {
		t.Helper()
		if admin.ReasonOf(err) != want {
			t.Fatalf("got %v, want the reason %s", err, want)
		}
	}
	a.mustSet("k")
	early := time.Now()
	a.writeUntilTrimmed(a.logEnd().LSN + 10)
	_, err := a.findKeys(admin.KeyTargetRequest{ToTime: early})
	expectReason(err, admin.ReasonTargetTooOld)

	nodes.waitSettled("a")
	checkpoint := b.checkpoint(t)
	a.del(t, "k")
	req := a.keysBefore("DEL k", "k")
	_, err = admin.RestoreKeys.Run(t.Context(), a.api(), req, nil)
	expectReason(err, admin.ReasonTargetTooOld)
	nodes.promote("b")
	b.expectKeys(req, admin.KeyCounts{Restored: 1})

	foreign := req
	foreign.Start.Hash++
	_, err = admin.RestoreKeys.Run(t.Context(), b.api(), foreign, nil)
	expectReason(err, admin.ReasonNotResumable)
	b.writeUntilTrimmed(b.logEnd().LSN + 10)
	_, err = admin.RestoreKeys.Run(t.Context(), b.api(), req, nil)
	expectReason(err, admin.ReasonNotResumable)
	_, err = b.findKeys(admin.KeyTargetRequest{Before: "DEL k", Since: early})
	expectReason(err, admin.ReasonTargetTooOld)
	b.del(t, "k")
	_, err = b.findKeys(admin.KeyTargetRequest{Before: "DEL k", After: req.LSN})
	requireRefusal(t, err, fmt.Sprint("--to-lsn ", checkpoint.Position.LSN))
	req, err = b.findKeys(admin.KeyTargetRequest{ToLSN: checkpoint.Position.LSN}, "k")
	requireNoError(t, err)
	b.expectKeys(req, admin.KeyCounts{Restored: 1})
	to := admin.KeyTargetRequest{Revision: req.Revision, ToLSN: req.LSN, Start: req.Start}
	found, err := admin.FindKeyTarget.Run(t.Context(), b.api(), to, nil)
	if err != nil || found.Undo != (admin.UndoSpan{}) {
		t.Errorf("no log leads to the start, but the undo is %+v: %v", found.Undo, err)
	}
}

// R35: a run without an archive can be resumed after it has written more than wal.retain.
func TestRestoreKeysKeepsLogToResume(t *testing.T) { bubble.Test(t, testRestoreKeysKeepsLogToResume) }
func testRestoreKeysKeepsLogToResume(t *testing.T) {
	a := startThreeNodes(t, withSmallLog(256<<10)).nodes["a"]
	c := a.inlineClient()
	for part := range 100 {
		c.repeat(100, fmt.Sprintf("'SET', '%d:' .. i, string.rep('v', 200)", part))
	}
	a.checkpoint(t)
	c.runAll("SET later 1; FLUSHALL")
	req := a.keysBefore("CLEAR", "*")
	ctx, cancel := context.WithCancel(t.Context())
	done := a.startKeyRestore(ctx, req, 5)
	cancel()
	if <-done == nil {
		t.Fatal("the run was not interrupted")
	}
	c.runAll("sleep")
	requireNoError(t, <-a.startKeyRestore(t.Context(), req, 0))
	c.runAll("DBSIZE = :10001; sleep")
	if a.logStart().LSN <= req.LSN {
		t.Error("the log is still kept")
	}
}

// R9: after a rollback, a time in the undone period is refused, and salvage does not take a staged
// stream for an empty one.
func TestRestoreKeysAndRollback(t *testing.T) { bubble.Test(t, testRestoreKeysAndRollback) }
func testRestoreKeysAndRollback(t *testing.T) {
	nodes := startThreeNodes(t, laggedC)
	a, lagged := nodes.nodes["a"], nodes.nodes["c"]
	c := a.inlineClient()
	c.repeat(2000, "'XADD', 'events', i, 'f', i")
	c.runAll("DEL events; SET moment 1")
	a.expectKeys(a.keysBefore("DEL events", "events"), admin.KeyCounts{Restored: 1})
	undone := time.Now()
	nodes.waitSettled("a")
	lagged.mustPromote(admin.PromoteRequest{Before: "SET moment", AcceptCut: true})
	_, err := lagged.findKeys(admin.KeyTargetRequest{ToTime: undone})
	requireRefusal(t, err, "a rollback has undone")
	saved, err := admin.DivergedSuffixes.Run(t.Context(), lagged.api(), admin.None{})
	requireNoError(t, err)
	merge := admin.SalvageRequest{Name: saved[0].Name, Keys: "events", Resolve: admin.ResolveMerge, Apply: true}
	if r := lagged.salvage(t, merge); r.Conflicts != 1 {
		t.Errorf("%+v", r)
	}
	lagged.expectKeys(lagged.keysBefore("DEL events", "events"), admin.KeyCounts{Restored: 1})
}

// R37: a target inside a frame has only the records before it.
func TestRestoreKeysInsideFrame(t *testing.T) { bubble.Test(t, testRestoreKeysInsideFrame) }
func testRestoreKeysInsideFrame(t *testing.T) {
	a := startThreeNodes(t, nil).nodes["a"]
	c := a.inlineClient()
	sendTogether(c, strings.Split(strings.Repeat("INCR n;", 500)+"DEL n;SET m 1;DEL m", ";"))
	a.expectKeys(a.keysBefore("DEL n", "*"), admin.KeyCounts{Restored: 1, Missed: 1})
	c.runAll("GET n = 500")
}
