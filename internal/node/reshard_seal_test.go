package node

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"repld/internal/kv"
	"repld/internal/operate/admin"
	"repld/internal/operate/settings"
	"repld/internal/redis/backend"
	"repld/internal/reshard/protocol"
	"repld/test/support/bubble"
)

func (c *cluster) releaseReshard(allowDataLoss bool) error {
	_, err := protocol.Local.Run(c.t.Context(), c.active().api(), protocol.LocalRequest{Release: true, AllowDataLoss: allowDataLoss}, nil)
	return err
}

func (c *cluster) awaitReshardAlarm(want string) {
	c.t.Helper()
	until(c.t, func() error {
		if got := c.active().alarm("reshard"); !strings.Contains(got, want) || want == "" && got != "" {
			return fmt.Errorf("the alarm is %q, want %q", got, want)
		}
		return nil
	})
}

func requireRefusal(t *testing.T, err error, want string) {
	t.Helper()
	if admin.CodeOf(err) != admin.CodeRefused || !strings.Contains(err.Error(), want) {
		t.Fatalf("got %v, want a refusal with %q", err, want)
	}
}

// R28: a source that hears no decision stays sealed, also over a failover, until an operator allows
// data loss. No later message closes it again.
func TestSealNeedsProof(t *testing.T) { bubble.Test(t, testSealNeedsProof) }
func testSealNeedsProof(t *testing.T) {
	stall := stallAt(t, "coordinator/decide/before")
	p := startReshard(t, 0, 0, stall.tune)
	old := p.old[0]
	p.at(old).expect("SET k 1", "+OK")
	p.copy()
	result := p.cutOverUntil(stall)
	p.separateClusters()
	stall.end()
	if err := mustReceive(t, result, "the result"); err == nil || !strings.Contains(err.Error(), "some groups do not know it yet") {
		t.Fatal(err)
	}
	old.awaitReshardAlarm("has heard no decision")

	first := old.active()
	restart := p.crash(first.o.Name, func() {})
	old.waitElected(first.epoch())
	for _, command := range []string{"SET k 2", "GET k"} {
		p.at(old).expect(command, "-TRYAGAIN this group is sealed")
	}
	if err := old.active().set("k", "3"); err == nil {
		t.Error("a sealed group has written an internal record")
	}
	requireRefusal(t, old.releaseReshard(false), "is sealed, and new may have accepted writes")
	requireNoError(t, old.releaseReshard(true))
	restart()
	p.new[0].awaitReshardAlarm("refuses the reshard")
	p.at(old).expect("INCR k", ":2")
	old.awaitReshardAlarm("")
}

// R28: each kind of promotion that can lose a seal leaves the source in doubt, until the
// coordinator confirms that it may serve.
func TestLossyPromotionHoldsSource(t *testing.T) {
	for name, promote := range map[string]func(p *reshardPair, c *cluster) (restart func()){
		"max_loss": func(p *reshardPair, c *cluster) func() {
			first := c.active()
			restart := p.crash(first.o.Name, func() {})
			c.waitElected(first.epoch())
			return restart
		},
		"allow-data-loss": func(p *reshardPair, c *cluster) func() {
			first := c.active().o.Name
			restart := p.crash(first, func() {})
			until(p.t, func() error {
				_, err := c.nodes[c.others(first)[0]].promote(admin.PromoteRequest{AllowDataLoss: true})
				return err
			})
			return restart
		},
	} {
		bubble.Run(t, name, func(t *testing.T) {
			p := startReshard(t, 0, 0, func(_ string, o *Options) {
				if o.Sync.K = 0; name == "max_loss" {
					o.Failover.MaxLossRecords = 1000
				}
			})
			old := p.old[0]
			p.copy()
			p.settle()
			p.separateClusters()
			restart := promote(p, old)
			p.at(old).expect("SET k 1", "-TRYAGAIN this group may have lost the seal")
			old.awaitReshardAlarm("may have lost the seal")
			requireRefusal(t, old.releaseReshard(false), "is in doubt")
			restart()
			old.awaitReshardAlarm("")
			p.at(old).expect("SET k 1", "+OK")
			p.cutOver()
			p.at(p.new[0]).expect("GET k", "1")
		})
	}
}

// R28: after the cut-over, the old cluster is rolled back to before the reshard began. A node that
// has heard of the move stays closed. Another is closed again, and both clusters report that.
func TestRollbackOfMovedSource(t *testing.T) {
	for name, heard := range map[string]bool{"with file": true, "without": false} {
		bubble.Run(t, name, func(t *testing.T) {
			const lagged = "old1c"
			p := startReshard(t, 0, 0, func(name string, o *Options) {
				if name == lagged {
					o.Mode, o.ApplyDelay = settings.ModeLagged, time.Hour
				}
			})
			old := p.old[0]
			p.at(old).expect("SET k 1", "+OK")
			before := old.active().logEnd().LSN
			if !heard {
				p.separate([]string{lagged}, p.new[0].names)
			}
			p.copy()
			p.cutOver()
			time.Sleep(2 * time.Second) // moved is repeated meanwhile
			p.separateClusters()
			old.stop(lagged)
			old.start(lagged)
			until(t, func() error {
				_, err := old.nodes[lagged].promote(admin.PromoteRequest{ToLSN: before, AcceptCut: true})
				return err
			})
			if !heard {
				p.dial(lagged).expect("SET k 2", "+OK")
				p.fabric.heal()
				old.awaitReshardAlarm("may have accepted writes that new lacks")
				p.new[0].awaitReshardAlarm("may have accepted writes that new lacks")
			}
			p.dial(lagged).expect("SET k 3", "-ERR this cluster has moved")

			requireRefusal(t, old.releaseReshard(false), "is moved")
			requireNoError(t, old.releaseReshard(true))
			old.stop(lagged)
			old.start(lagged)
			p.at(old).expect("SET k 4", "+OK")
		})
	}
}

// A full disk does not keep a source sealed.
func TestResumeOnFullDisk(t *testing.T) { bubble.Test(t, testResumeOnFullDisk) }
func testResumeOnFullDisk(t *testing.T) {
	stall := stallAt(t, "target/last-page/before")
	p := startReshard(t, 0, 0, stall.tune)
	p.at(p.old[0]).expect("SET k 1", "+OK")
	p.copy()
	result := p.cutOverUntil(stall)
	seq := p.old[0].active().group.Seq
	go func() { // the node's own check resets it
		for t.Context().Err() == nil {
			seq.SetDiskFull(backend.Errorf("OOM", "the disk is full"))
			seq.AllowDeletesWhenFull(true)
			time.Sleep(time.Millisecond)
		}
	}()
	if err := mustReceive(t, result, "the result"); err == nil || !strings.Contains(err.Error(), "the old cluster serves again") {
		t.Fatal(err)
	}
	p.at(p.old[0]).expect("GET k", "1")
}

// A flush restarts the copy, and the check refuses a copy that differs although its key counts are
// right.
func TestReshardRestartAndCheck(t *testing.T) { bubble.Test(t, testReshardRestartAndCheck) }
func testReshardRestartAndCheck(t *testing.T) {
	p := startReshard(t, 0, 0)
	c, target := p.at(p.old[0]), p.new[0]
	p.copy()
	for _, key := range []string{"a", "b", "c"} {
		c.expect("SET flushed 1", "+OK")
		c.expect("FLUSHALL", "+OK")
		c.expect("SET "+key+" 1", "+OK")
		p.mustControl(protocol.ControlRequest{Do: protocol.DoCheck})
	}
	target.awaitReshardAlarm("has started again 3 times")

	requireNoError(t, target.active().write(func(t *kv.Txn) error {
		t.AllowWhileFrozen()
		return t.Set([]byte("c"), []byte("2"), 0)
	}))
	_, err := p.control(protocol.ControlRequest{Do: protocol.DoCutOver})
	requireRefusal(t, err, "the keys differ in 1 slot")
	c.expect("SET c 3", "+OK")
	p.cutOver()
	p.at(target).expect("MGET a c", "$-1 3")
}

// An abort deletes the copy, but not the keys of a group that has refused to begin. A release opens
// the emptied groups, and a later reshard works.
func TestReshardAbort(t *testing.T) { bubble.Test(t, testReshardAbort) }
func testReshardAbort(t *testing.T) {
	stall := stallAt(t, "coordinator/start/before")
	p := startReshard(t, 1, 2, stall.tune)
	low, high := keyInSlots(0), keyInSlots(5)
	p.at(p.old[0]).expect("SET "+low+" old", "+OK")
	second := p.at(p.new[1])
	go func() {
		defer stall.end()
		<-stall.reached.Done()
		second.do("SET " + high + " own")
	}()
	if _, err := p.control(protocol.ControlRequest{Do: protocol.DoStart}); err == nil || !strings.Contains(err.Error(), "it has keys") {
		t.Fatal(err)
	}
	if status := p.mustControl(protocol.ControlRequest{Do: protocol.DoStatus}); status.Sources[0].Source != nil {
		t.Errorf("the source is attached although a target has not begun: %+v", status.Sources[0].Source)
	}
	p.mustControl(protocol.ControlRequest{Do: protocol.DoAbort})
	second.expect("GETDEL "+high, "own")

	p.copy()
	requireRefusal(t, p.new[0].releaseReshard(false), "holds a copy of old")
	p.mustControl(protocol.ControlRequest{Do: protocol.DoAbort})
	p.at(p.new[0]).expect("GET "+low, "-TRYAGAIN this cluster is not open: its copy of old was aborted")
	requireNoError(t, p.new[0].releaseReshard(false))
	p.at(p.new[0]).expect("GET "+low, "$-1")

	p.copy()
	_, err := p.control(protocol.ControlRequest{Do: protocol.DoRetire})
	requireRefusal(t, err, "has not opened")
	p.cutOver()
	_, err = p.control(protocol.ControlRequest{Do: protocol.DoAbort, Force: true})
	requireRefusal(t, err, "has opened")
	p.at(p.new[0]).expect("GET "+low, "old")
}

// With --force, abort and retire do without an old cluster that is gone. A repeated abort frees it
// if it returns.
func TestReshardWithoutOldCluster(t *testing.T) { bubble.Test(t, testReshardWithoutOldCluster) }
func testReshardWithoutOldCluster(t *testing.T) {
	p := startReshard(t, 0, 0)
	force := func(do protocol.Action, want protocol.Phase) {
		p.separateClusters()
		if status := p.mustControl(protocol.ControlRequest{Do: do, Force: true}); status.Phase != want {
			t.Fatalf("after %s the phase is %s", do, status.Phase)
		}
		p.fabric.heal()
	}
	p.copy()
	force(protocol.DoAbort, protocol.Aborted)
	_, err := p.control(protocol.ControlRequest{Do: protocol.DoStart})
	requireRefusal(t, err, "it is attached in a reshard to new")
	p.mustControl(protocol.ControlRequest{Do: protocol.DoAbort})
	p.copy()
	p.cutOver()
	force(protocol.DoRetire, protocol.Done)
}

// A group refuses malformed requests, and those for another group or reshard.
func TestInvalidReshardRequests(t *testing.T) { bubble.Test(t, testInvalidReshardRequests) }
func testInvalidReshardRequests(t *testing.T) {
	p := startReshard(t, 1, 1)
	c := p.at(p.old[0])
	const to = `"cluster":"old","group":"g1","id":"x",`
	for request, want := range map[string]string{
		`[`:                              "invalid request",
		to + `"kind":"seal","a":1`:       "unknown field",
		to + `"kind":"split"`:            "unknown kind",
		to + `"kind":"seal"`:             "names no attempt",
		to + `"kind":"attach"`:           "needs a name and a group",
		to + `"kind":"begin"`:            "has no plan",
		to + `"kind":"pull"`:             "has no cursor",
		to + `"kind":"fence"`:            "takes no part",
		to + `"kind":"seal","attempt":1`: "takes no part",
		to + `"kind":"open","attempt":1,"target":true`:                              "takes no part",
		`"kind":"state","cluster":"new","group":"g1"`:                               "this is group g1 of old",
		to + `"kind":"pull","pull":{"for":"g1","slots":[{"first":0,"last":20000}]}`: "invalid",
	} {
		var reply protocol.Reply
		requireNoError(t, json.Unmarshal([]byte(c.do("REPLD.RESHARD '{"+request+"}'")), &reply))
		if reply.Error == nil || !strings.Contains(reply.Error.Message, want) {
			t.Errorf("%s: got %+v, want %q", request, reply.Error, want)
		}
	}
	c.expect("SET k 1", "+OK")
}
