package node

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"repld/internal/kv"
	"repld/internal/operate/admin"
	"repld/internal/recovery"
	"repld/test/support/bubble"
	"repld/test/support/faultfs"
)

// R37: each key returns as it was at its own removal, whatever its size and wherever in a frame.
func TestRestoreKeysFromTheirRemovals(t *testing.T) { bubble.Test(t, testRestoreKeysFromTheirRemovals) }
func testRestoreKeysFromTheirRemovals(t *testing.T) {
	a := startThreeNodes(t, nil).nodes["a"]
	c := a.inlineClient()
	c.repeat(3*kv.PartRows, "'RPUSH', 'k:large', i")
	c.runAll(`CONFIG SET json-enabled yes; MSET k:first 1 k:n 0 k:spared 1 k:later 1 k:stale 1 k:short 1 k:again 1;
		RPUSH k:swapped old; DEL k:first k:again; RPUSH k:large last; JSON.SET k:doc $ 7; SET k:short 2 EX 1;
		RPUSH k:new job; LPOP k:new; SET k:again 2; MULTI; DEL k:swapped; RPUSH k:swapped new; EXEC`)
	sendTogether(c, strings.Split(strings.Repeat("INCR k:n;", 500)+"DEL k:n k:large k:doc k:short;INCR k:spared", ";"))
	time.Sleep(2 * recovery.BurstPause)
	c.runAll("SET k:after 1; INCR k:stale; DEL k:after k:later k:stale")

	req := a.keysBefore("DEL k:*", "k:*")
	older := admin.KeyTargetRequest{Start: req.Start, Keys: req.Keys, Before: req.Before}
	_, err := admin.FindKeyTarget.Run(t.Context(), a.api(), older, nil)
	requireRefusal(t, err, "replctl is too old")
	req.RefuseCreated = true
	_, err = admin.RestoreKeys.Run(t.Context(), a.api(), req, nil)
	requireRefusal(t, err, "both created and deleted")
	req.RefuseCreated = false
	got := a.expectKeys(req, admin.KeyCounts{
		Restored: 4, Created: 1, Expired: 1, Differs: 1, Unrelated: 1, Missed: 4,
	})
	for _, want := range []string{"k:swapped list missed", "k:doc ReJSON-RL created", "k:after string missed"} {
		if names := strings.ReplaceAll(fmt.Sprint(got.Listed), " false", ""); !strings.Contains(names, want) {
			t.Errorf("%s lacks %s", names, want)
		}
	}
	c.runAll(`MGET k:first k:n k:again = 1 500 2; LINDEX k:large -1 = last;
		LINDEX k:large 0 = 1; JSON.GET k:doc = 7; EXISTS k:new k:after k:short k:later k:stale = :0; DEL k:large`)

	req.Replace = true
	a.expectKeys(req, admin.KeyCounts{Returned: 4, Replaced: 1, Expired: 1, Unrelated: 1, Missed: 5})
	c.runAll("MGET k:again k:spared = 1 2; EXISTS k:large = :0")
	a.expectReplicasEqual(t)
}

// R37: a later run returns a queue that was in use, and none that has returned before.
func TestSecondRunReturnsNoKeyTwice(t *testing.T) { bubble.Test(t, testSecondRunReturnsNoKeyTwice) }
func testSecondRunReturnsNoKeyTwice(t *testing.T) {
	a := startThreeNodes(t, nil).nodes["a"]
	c := a.inlineClient()
	c.runAll("RPUSH idle 1; RPUSH busy 1; FLUSHDB; RPUSH between 1; FLUSHALL")
	req := a.keysBefore("FLUSHDB", "*")
	c.runAll("RPUSH busy 2; LPOP busy")
	a.expectKeys(req, admin.KeyCounts{Restored: 2, Created: 1, Deleted: 1})
	c.runAll("LPOP idle = 1")
	a.expectKeys(a.keysBefore("FLUSHDB", "*"), admin.KeyCounts{Restored: 1, Returned: 2, Outdated: 1})
	c.runAll("LPOP busy = 1; EXISTS idle = :0")
}

// R37: a deletion that goes on after the start of a run is not taken for the work of clients.
func TestRestoreKeysSeesMistakeGoOn(t *testing.T) { bubble.Test(t, testRestoreKeysSeesMistakeGoOn) }
func testRestoreKeysSeesMistakeGoOn(t *testing.T) {
	a := startThreeNodes(t, nil).nodes["a"]
	c := a.inlineClient()
	c.runAll("MSET k1 1 k2 1 k3 1; DEL k1")
	req := a.keysBefore("DEL k*", "k*")
	c.runAll("DEL k2")
	time.Sleep(2 * recovery.BurstPause)
	c.runAll("DEL k3")
	if got := a.expectKeys(req, admin.KeyCounts{Restored: 1, Missed: 2}); got.RemovedSince != 2 {
		t.Errorf("%+v", got)
	}
	req.Routine = true
	a.expectKeys(req, admin.KeyCounts{Returned: 1, Unrelated: 2})
}

// R37: a flush of one database does not hide a deletion in another, nor a write that it makes.
func TestRestoreKeysOfMixedMistake(t *testing.T) { bubble.Test(t, testRestoreKeysOfMixedMistake) }
func testRestoreKeysOfMixedMistake(t *testing.T) {
	a := startThreeNodes(t, nil).nodes["a"]
	c := a.inlineClient()
	c.runAll(`MSET k1 1 k2 2 k3 3; HSET k4 a 1 b 2; SELECT 1; SET k1 1; FLUSHDB; SELECT 0; DEL k1; RENAME k2 k3;
		HDEL k4 a; HDEL k4 b`)
	a.expectKeys(a.keysBefore("DEL k*", "k*"), admin.KeyCounts{Restored: 3, Unrelated: 1, Missed: 1, Shrunk: 1})
}

// R36: a DEL passes over an earlier flush only if that has cost none of its keys.
func TestEarlierFlushMatchesIfItCostKeys(t *testing.T) {
	bubble.Test(t, testEarlierFlushMatchesIfItCostKeys)
}
func testEarlierFlushMatchesIfItCostKeys(t *testing.T) {
	a := startThreeNodes(t, nil).nodes["a"]
	c := a.inlineClient()
	c.runAll("MSET undone 1 lost 1 reloaded 1")
	flush := a.logEnd().LSN + 1
	c.runAll("FLUSHALL")
	a.expectKeys(a.keysBefore("CLEAR", "undone"), admin.KeyCounts{Restored: 1})
	time.Sleep(2 * recovery.BurstPause)
	c.runAll("RPUSH lost 2; MSET new 2 reloaded 2; DEL undone lost new reloaded")
	for key, want := range map[string]bool{"undone": false, "new": false, "reloaded": false, "los?": true} {
		if req := a.keysBefore("DEL "+key, key); (req.LSN < flush) != want {
			t.Errorf("the target of %s is %d, and the flush is %d", key, req.LSN, flush)
		}
	}
	a.expectKeys(a.keysBefore("DEL new", "new"), admin.KeyCounts{Restored: 1})
}

// R37: a flush that a DEL passes over still counts, unless no selected key had existed.
func TestPassedFlushCounts(t *testing.T) { bubble.Test(t, testPassedFlushCounts) }
func testPassedFlushCounts(t *testing.T) {
	a := startThreeNodes(t, nil).nodes["a"]
	c := a.inlineClient()
	find := func(to admin.KeyTargetRequest) admin.KeyTarget {
		to.Start, to.Revision = a.keysBefore("CLEAR").Start, admin.KeyRestoreRevision
		to.Keys, to.Before = []string{"k*"}, "DEL k*"
		found, err := admin.FindKeyTarget.Run(t.Context(), a.api(), to, nil)
		requireNoError(t, err)
		return found
	}
	c.runAll("SET other 1; FLUSHALL; MSET other 1 k1 1; SELECT 1; SET k1 1")
	first := a.logEnd().LSN
	c.runAll("FLUSHDB; SELECT 0")
	if earlier := find(admin.KeyTargetRequest{After: first}).Earlier; earlier != nil {
		t.Errorf("a flush before the first key counts: %+v", earlier)
	}
	time.Sleep(2 * recovery.LookBack)
	c.runAll("DEL k1")
	plan := find(admin.KeyTargetRequest{})
	if len(plan.Earlier) != 1 || plan.Flush {
		t.Fatalf("%+v", plan)
	}
	since := plan.Earlier[0].First
	if got := find(admin.KeyTargetRequest{After: plan.LSN, Since: since}); len(got.Earlier) != 1 {
		t.Errorf("the command of the plan has forgotten the flush: %+v", got)
	}
	req := a.keysBefore("DEL k*", "k*")
	req.MatchesSince = since
	if !a.expectKeys(req, admin.KeyCounts{Restored: 1}).OtherFlush {
		t.Error("the flush is not reported")
	}
}

// R36: a search shows the matches around its range, and a relative time does not slip past its
// plan, also on another active.
func TestKeyTargetKeepsToItsPlan(t *testing.T) { bubble.Test(t, testKeyTargetKeepsToItsPlan) }
func testKeyTargetKeepsToItsPlan(t *testing.T) {
	nodes := startThreeNodes(t, nil)
	b, c := nodes.nodes["b"], nodes.nodes["a"].inlineClient()
	c.runAll("MSET k1 1 k2 1 k3 1")
	var times []time.Time
	for _, key := range []string{"k1", "k2", "k3"} {
		time.Sleep(time.Second)
		times = append(times, time.Now().Add(time.Second/2))
		c.runAll("DEL " + key)
	}
	plan := admin.KeyTargetRequest{Before: "DEL k*", Since: times[0], Until: times[1], Ago: "1h", Plan: true}
	plan.Start, plan.Revision = b.keysBefore("DEL k*").Start, admin.KeyRestoreRevision
	found, err := admin.FindKeyTarget.Run(t.Context(), b.api(), plan, nil)
	if err != nil || len(found.Earlier) != 1 || found.Earlier[0].Records != 1 || found.Mistake.Records != 1 || found.Later != 1 {
		t.Fatalf("%+v, %v", found, err)
	}
	nodes.promote("c")
	for i, want := range []string{"", "later-than-plan", "later-than-plan"} {
		_, err := b.findKeys(admin.KeyTargetRequest{Before: plan.Before, Since: times[i], Ago: "60m"})
		if admin.ReasonOf(err) != want || (err == nil) != (want == "") {
			t.Errorf("after %d more deletions: %v", i, err)
		}
	}
}

// R37: a plan holds its checkpoint until its run, whatever is planned or restored afterwards.
func TestPlanHoldsItsCheckpoint(t *testing.T) { bubble.Test(t, testPlanHoldsItsCheckpoint) }
func testPlanHoldsItsCheckpoint(t *testing.T) {
	a := startThreeNodes(t, func(_ string, o *Options) { o.Checkpoints.Count = 1 }).nodes["a"]
	c := a.inlineClient()
	c.runAll("MSET k1 1 k2 1")
	var plans []admin.RestoreKeysRequest
	var bases []string
	for _, key := range []string{"k1", "k2"} {
		a.checkpoint(t)
		c.runAll("DEL " + key)
		plan := a.keysBefore("DEL "+key, key)
		plan.Plan = true
		plans = append(plans, plan)
		bases = append(bases, a.expectKeys(plan, admin.KeyCounts{Restored: 1}).Base)
		plan.Plan, plan.Keys = false, []string{"none"}
		a.expectKeys(plan, admin.KeyCounts{})
	}
	a.checkpoint(t)
	for i, run := range plans {
		run.Plan = false
		if got := a.expectKeys(run, admin.KeyCounts{Restored: 1}).Base; got != bases[i] {
			t.Errorf("the plan began with %s, and the run with %s", bases[i], got)
		}
	}
	a.checkpoint(t)
	if left, err := admin.Checkpoints.Run(t.Context(), a.api(), admin.CheckpointsRequest{}, nil); len(left.Checkpoints) != 1 {
		t.Errorf("the checkpoints stay after the runs: %+v, %v", left, err)
	}
}

// R37: a short disk stops a run, and costs it no checkpoint while clients can still write.
func TestShortDiskKeepsCheckpointOfPlan(t *testing.T) {
	bubble.Test(t, testShortDiskKeepsCheckpointOfPlan)
}
func testShortDiskKeepsCheckpointOfPlan(t *testing.T) {
	const reserve = 4 << 20
	nodes := newCluster(t, 0, func(_ string, o *Options) { o.Disk.Reserve = reserve }, "a")
	disk := faultfs.NewDisk()
	disk.SetCapacity(1 << 30)
	nodes.disks["a"] = disk
	nodes.start()
	a := nodes.nodes["a"]
	a.mustSet("k")
	c := a.inlineClient()
	a.checkpoint(t)
	c.runAll("DEL k")
	a.checkpoint(t)
	req := a.keysBefore("DEL k", "k")
	req.Plan = true
	base := a.expectKeys(req, admin.KeyCounts{Restored: 1}).Base

	disk.SetCapacity(disk.Used() + reserve/2)
	c.runAll("sleep; SET other 1")
	if left := a.group.Store.Ring.List(); len(left) != 1 || !strings.Contains(base, left[0].ID) {
		t.Fatalf("the plan needs %s, and these are left: %+v", base, left)
	}
	req.Plan = false
	_, err := admin.RestoreKeys.Run(t.Context(), a.api(), req, nil)
	requireRefusal(t, err, "free disk space")
	disk.SetCapacity(1 << 30)
	a.expectKeys(req, admin.KeyCounts{Restored: 1})
}
