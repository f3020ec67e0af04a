package node

import (
	"encoding/json"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"repld/internal/reshard/protocol"
	"repld/test/support/bubble"
	"repld/test/support/testenv"
)

// An abort deletes the copy, but not the keys of a group that has refused to begin. A release opens
// the emptied groups, and a later reshard works.
func TestReshardAbort(t *testing.T) {
	testenv.Long(t)
	bubble.Test(t, testReshardAbort)
}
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

// With --force, abort and retire do without an old cluster that is gone. It hears of the abort
// if it returns. A release of the new cluster aborts too.
func TestReshardWithoutOldCluster(t *testing.T) {
	testenv.Long(t)
	bubble.Test(t, testReshardWithoutOldCluster)
}
func testReshardWithoutOldCluster(t *testing.T) {
	var sent atomic.Int64
	p := startReshard(t, 0, 0, func(_ string, o *Options) {
		o.ReshardStep = func(point string) {
			if strings.HasPrefix(point, "coordinator/send") {
				sent.Add(1)
			}
		}
	})
	force := func(do protocol.Action, want protocol.Phase) {
		p.separateClusters()
		if status := p.mustControl(protocol.ControlRequest{Do: do, Force: true}); status.Phase != want {
			t.Fatalf("after %s the phase is %s", do, status.Phase)
		}
		p.lan.heal()
	}
	p.copy()
	p.separateClusters()
	if p.mustControl(protocol.ControlRequest{Do: protocol.DoStatus}).CaughtUp {
		t.Error("the copy counts as caught up with a source that does not answer")
	}
	force(protocol.DoAbort, protocol.Aborted)
	p.old[0].awaitSourcePhase(protocol.Ended)

	p.copy()
	requireNoError(t, p.new[0].releaseReshard(true))
	p.old[0].awaitSourcePhase(protocol.Ended)
	p.mustControl(protocol.ControlRequest{Do: protocol.DoAbort})

	p.copy()
	p.cutOver()
	force(protocol.DoRetire, protocol.Done)
	before := sent.Load()
	time.Sleep(2 * time.Second)
	if p.mustControl(protocol.ControlRequest{Do: protocol.DoStatus}); sent.Load() != before {
		t.Error("the coordinator sends messages after the retirement")
	}
}

func (c *cluster) awaitSourcePhase(want protocol.Phase) {
	c.t.Helper()
	until(c.t, func() error {
		g, err := protocol.Local.Run(c.t.Context(), c.active().api(), protocol.LocalRequest{}, nil)
		if err != nil || g.Source.Phase != want {
			time.Sleep(100 * time.Millisecond)
			return fmt.Errorf("the mark is %+v, %v", g.Source, err)
		}
		return nil
	})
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

// A copy that cannot continue raises the alarm on its own, without a coordinator.
func TestStalledCopyRaisesAlarm(t *testing.T) {
	testenv.Long(t)
	bubble.Test(t, testStalledCopyRaisesAlarm)
}
func testStalledCopyRaisesAlarm(t *testing.T) {
	p := startReshard(t, 0, 0)
	p.copy()
	p.separateClusters()
	time.Sleep(30 * time.Second)
	p.new[0].awaitReshardAlarm("its copy of default of old has stopped")
	p.lan.heal()
	p.new[0].awaitReshardAlarm("")
}
