//go:build integration

package node

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"repld/internal/kv"
	"repld/internal/reshard/protocol"
	"repld/test/support/bubble"
)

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
	target.awaitReshardAlarm("")
	earlier := p.mustControl(protocol.ControlRequest{Do: protocol.DoStatus}).Check.ID

	requireNoError(t, target.active().write(func(t *kv.Txn) error {
		t.AllowWhileFrozen()
		return t.Set([]byte("c"), []byte("2"), 0)
	}))
	_, err := p.control(protocol.ControlRequest{Do: protocol.DoCutOver})
	requireRefusal(t, err, "the keys differ in 1 slot")
	_, err = p.control(protocol.ControlRequest{Do: protocol.DoCutOver, Checked: earlier})
	requireRefusal(t, err, "the keys differ in 1 slot")
	c.expect("SET c 3", "+OK")
	p.cutOver()
	p.at(target).expect("MGET a c", "$-1 3")
}

// The copy ignores the size limit, so the cut-over must not open a group that has reached it.
func TestCutOverNeedsRoom(t *testing.T) { bubble.Test(t, testCutOverNeedsRoom) }
func testCutOverNeedsRoom(t *testing.T) {
	p := startReshard(t, 0, 0, func(name string, o *Options) {
		if strings.HasPrefix(name, "new") {
			o.Limits.Size = 1 << 20
		}
	})
	p.copy()
	until(t, func() error {
		if size, _ := p.new[0].active().group.Seq.SizeStatus(); !size.Limit.IsSet() {
			return errors.New("the limit is not stored")
		}
		return nil
	})
	c := p.at(p.old[0])
	for i := range 24 {
		c.expect(fmt.Sprintf("SET k%d %s", i, strings.Repeat("x", 50_000)), "+OK")
	}
	_, err := p.control(protocol.ControlRequest{Do: protocol.DoCutOver})
	requireRefusal(t, err, "raise that limit")
	c.expect("DEL k0 k1 k2 k3 k4 k5", ":6")
	p.cutOver()
}

// On the old cluster, a command neither misses the reshard nor repeats the one that has filled it.
func TestReshardCommandOnOldCluster(t *testing.T) { bubble.Test(t, testReshardCommandOnOldCluster) }
func testReshardCommandOnOldCluster(t *testing.T) {
	p := startReshard(t, 0, 0)
	p.copy()
	_, err := protocol.Control.Run(t.Context(), p.old[0].active().api(), protocol.ControlRequest{Do: protocol.DoAbort}, ignore)
	requireRefusal(t, err, "run the command on a data node of new")
	p.cutOver()
	if old, opened := p.old[0].active().nodeStatus().Closed, p.new[0].active().nodeStatus().Closed; !strings.Contains(old, "has moved") || opened != "" {
		t.Errorf("the status of the old cluster says %q, and that of the new one %q", old, opened)
	}
	p.mustControl(protocol.ControlRequest{Do: protocol.DoRetire})
	p.next(0).copy()
	_, err = p.control(protocol.ControlRequest{Do: protocol.DoCutOver})
	requireRefusal(t, err, "run the command on a data node of next")
}

// A target that pulls before its source is attached reports no problem.
func TestFirstPullWaitsForAttach(t *testing.T) { bubble.Test(t, testFirstPullWaitsForAttach) }
func testFirstPullWaitsForAttach(t *testing.T) {
	stall := stallAt(t, "source/attach/before")
	p := startReshard(t, 0, 0, stall.tune)
	go func() {
		defer stall.end()
		<-stall.reached.Done()
		time.Sleep(time.Second)
		status, err := p.control(protocol.ControlRequest{Do: protocol.DoStatus})
		if err != nil || status.Targets[0].Pairs[0].Problem != "" {
			t.Errorf("%+v, %v", status.Targets, err)
		}
	}()
	p.copy()
}
