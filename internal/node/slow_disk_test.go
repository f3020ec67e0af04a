//go:build integration

package node

import (
	"fmt"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/internal/group/diskhealth"
	"repld/internal/operate/admin"
	"repld/internal/operate/settings"
	"repld/test/support/bubble"
	"repld/test/support/faultfs"
)

// These tests check R34.

func TestFaultyWitnessCountsInNoForecast(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := newWitnessCluster(t, 1, func(_ string, o *Options) {
			withAutoFailover(o)
			o.Sync.Policy = settings.PolicyShrink
		}, "a", "b")
		disks := slowDisks{"w": faultfs.New(vfs.NewMem(), 1)}
		w, _ := c.witness(disks["w"])
		c.start("a", "b")
		c.makeActive("a")
		a := c.nodes["a"]
		status := func() admin.ClusterStatus { return a.group.ClusterStatus(t.Context(), false) }
		waitSuccessors(t, status, "b")
		for _, harm := range []func() (heal func()){
			func() func() { return disks.onSync("w", "seen*", faultfs.Fail(syscall.EROFS)) },
			func() func() { return disks.hang(t, "w", "seen*") },
		} {
			heal := harm()
			a.mustSet("k")
			until(t, func() error {
				if w.alarms.Get(diskhealth.AlarmFault) == "" || w.raft.Status().Leader == "w" {
					return fmt.Errorf("alarms %v, %+v", w.alarms.List(), w.raft.Status())
				}
				return nil
			})
			why := fmt.Sprint(waitSuccessors(t, status).TakeOver.Why)
			if !strings.Contains(why, "repair the disk of w") {
				t.Errorf("no takeover, because: %s", why)
			}
			waitMayStop(t, a.Node, "b", "w cannot write to its disk")
			heal()
			a.writeFor(6 * time.Second)
			waitSuccessors(t, status, "b")
		}
	})
}

func TestCutLinkBetweenStandbysEndsForecast(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c, network := newAutoCluster(t, nil)
		c.start()
		c.makeActive("a")
		a := c.nodes["a"]
		network.isolate("b", "c")
		waitMayStop(t, a.Node, "a", "repair the network between b and c")
		network.heal()
		waitMayStop(t, a.Node, "a", "")
	})
}

func TestSlowStandbyRaisesAlarmAndIsNotElected(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		disks := slowDisks{}
		c, network := newAutoCluster(t, disks.install)
		c.start()
		c.makeActive("a")
		a, b := c.nodes["a"], c.nodes["b"]
		heal := disks.onSync("b", logFiles, faultfs.Slow(300*time.Millisecond))
		a.writeFor(12 * time.Second)
		if text := b.alarm(diskhealth.AlarmSlow); !strings.Contains(text, "300 ms here, 1 ms on") {
			t.Errorf("the alarm is %q", text)
		}
		network.isolate("a", "b", "c")
		if next := c.waitElected(a.epoch(), "a"); next != "c" {
			t.Fatalf("%s was elected", next)
		}
		heal()
		c.nodes["c"].writeFor(6 * time.Second) // a slow disk must stay fast for several samples
		if text := b.alarm(diskhealth.AlarmSlow); text != "" {
			t.Errorf("after the repair: %s", text)
		}
	})
}

func TestSlowActiveSwitchesOverWithoutFailback(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		disks := slowDisks{}
		c, _ := newAutoCluster(t, func(name string, o *Options) {
			disks.install(name, o)
			o.Failover.SlowAfter = 3 * time.Second
			o.Failover.Preferred, o.Failover.TakeBack = "a", time.Second
		})
		c.start()
		c.makeActive("a")
		a := c.nodes["a"]
		epoch := a.epoch()
		heal := disks.onSync("a", logFiles, faultfs.Slow(time.Second))
		until(t, func() error {
			if err := a.set("k", "v"); a.active() {
				return fmt.Errorf("a is still active; its last write: %v", err)
			}
			return nil
		})
		next := c.nodes[c.waitElected(epoch, "a")]
		heal() // it was slow only under the load of an active
		next.writeFor(12 * time.Second)
		if next.epoch() != epoch+1 || next.get("k") != "v" {
			t.Fatal(c)
		}
	})
}

// R11: at each sync of a truncation, the node accounts for the position that its peers have seen.
func TestTruncatingNodeIsNoOlderCopy(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		disks := slowDisks{}
		c, network := newAutoCluster(t, disks.install)
		c.start()
		c.makeActive("a")
		a := c.nodes["a"]
		network.isolate("a", "b", "c")
		if a.set("diverged", "1") == nil {
			t.Fatal("the isolated active commits")
		}
		seen := a.group.Log.Durable()
		var checked atomic.Bool
		disks.onSync("a", logFiles, func(call *faultfs.Call) (int, error) {
			if x := a.group.Survey.Answer(); seen.Ahead(x.Position) {
				checked.Store(true)
				if seen.Ahead(x.SetAside) {
					t.Errorf("it had %v, and reports %v and %v", seen, x.Position, x.SetAside)
				}
			}
			return call.Do()
		})
		network.heal()
		c.waitSettled(c.waitElected(0, "a"))
		if !checked.Load() {
			t.Error("the log was never shorter")
		}
	})
}
