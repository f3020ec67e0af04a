//go:build integration

package node

import (
	"fmt"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/failover"
	"repld/internal/operate/admin"
	"repld/internal/operate/doctor"
	"repld/internal/operate/settings"
	"repld/test/support/bubble"
)

// R18: status, doctor and Sentinel report a standby without the active's client port. Neither a
// switchover nor an election chooses it, although its name and its priority come first.
func TestLimitedStandbyGoesLast(t *testing.T) { bubble.Test(t, testLimitedStandbyGoesLast) }
func testLimitedStandbyGoesLast(t *testing.T) {
	c := newCluster(t, 1, func(name string, o *Options) {
		onRaft(o)
		withAutoFailover(o)
		o.Failover.Priority = map[string]int{"a": 2, "b": 1}[name]
		service := &failover.Service{Port: name != "b"}
		o.Service = func() *failover.Service { return service }
	}, "a", "b", "c")
	c.start("c", "b")
	bubble.Settle() // they must listen when a dials, so that its first survey reaches all
	c.start("a")
	c.waitSettled("a")
	a := c.nodes["a"]
	const want = "b lacks these settings of a: client port"
	st := waitSuccessors(t, func() admin.ClusterStatus { return a.Status(t.Context(), false) }, "c", "b")
	until(t, func() error {
		for tool, got := range map[string]string{
			"status":   fmt.Sprint(st.Alarms),
			"doctor":   fmt.Sprint(doctor.Diagnose(st, nil)),
			"sentinel": sentinelView{a.group.Roles, &a.o}.Topology().FailoverBlocker,
		} {
			if !strings.Contains(got, want) {
				return fmt.Errorf("%s says %q, want %q", tool, got, want)
			}
		}
		if beat, _ := c.nodes["c"].group.Voter.LastHeartbeat("b"); !beat.Limited {
			return fmt.Errorf("the heartbeat of b is %+v", beat)
		}
		return nil
	})
	if got := fmt.Sprint(st.Alarms); !strings.Contains(got, "systemctl reload") {
		t.Errorf("status does not advise a reload: %s", got)
	}
	if plan, err := a.group.Handover.Plan(""); err != nil || plan.Node != "c" {
		t.Errorf("a switchover would choose %q (%v), want c", plan.Node, err)
	}
	epoch := uint64(a.fenceEpoch())
	c.stop("a")
	if next := c.waitElected(epoch); next != "c" {
		t.Errorf("%s took over, want c", next)
	}
}

// R18: status promises no failover that a witness with another list of data nodes would refuse.
func TestWitnessWithOtherView(t *testing.T) { bubble.Test(t, testWitnessWithOtherView) }
func testWitnessWithOtherView(t *testing.T) {
	c := newWitnessCluster(t, 1, func(name string, o *Options) {
		withAutoFailover(o)
		o.Sync.Policy = settings.PolicyShrink
		if name == "w" {
			o.Peers[1].Witness = true // b
		}
	}, "a", "b")
	c.witness(vfs.NewMem())
	c.start("a", "b")
	if c.waitElected(0) == "b" {
		c.waitSettled("b")
		_, err := admin.Switchover.Run(t.Context(), c.nodes["b"].group.API(), admin.SwitchoverRequest{To: "a"}, ignore)
		requireNoError(t, err)
	}
	c.waitSettled("a")
	until(t, func() error {
		st := c.nodes["a"].Status(t.Context(), false)
		if !st.TakeOver.Blocked() || !strings.Contains(fmt.Sprint(st.Alarms), "does not list b as a data node") {
			return fmt.Errorf("status says %+v, alarms %q", st.TakeOver, st.Alarms)
		}
		return nil
	})
}
