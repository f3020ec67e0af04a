//go:build integration

package node

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"repld/internal/group/syncset"
	"repld/internal/operate/admin"
	"repld/test/support/bubble"
	"repld/test/support/faultfs"
)

// R36: under load, a standby with a slow disk never has the latest record.
func TestSlowStandbyReturnsUnderLoad(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		disks := slowDisks{}
		c, _ := startShrinkingPair(t, func(name string, o *Options) {
			disks.install(name, o)
			o.Sync.ShrinkAfter = 2 * time.Second
		})
		a := c.nodes["a"]
		heal := disks.hang(t, "b", logFiles)
		requireNoError(t, a.set("alone", "1"))
		disks.onSync("b", logFiles, faultfs.Slow(300*time.Millisecond))
		a.writeFor(time.Second)
		without := a.nodeStatus().Sync
		heal()
		a.writeFor(4 * time.Second)
		if set := a.nodeStatus().Sync; set.K != 1 {
			t.Errorf("the set is %v: %s", set, a.alarm(syncset.AlarmDegraded))
		}
		// Some write now waits for b at all times, but none for long.
		a.writeFor(6 * time.Second)
		if set := a.nodeStatus().Sync; set.Version != without.Version+1 {
			t.Errorf("the set has changed %d times, want once", set.Version-without.Version)
		}
	})
}

func TestLagIsWhatActiveSees(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		disks := slowDisks{}
		c, _ := newAutoCluster(t, func(name string, o *Options) {
			disks.install(name, o)
			o.Limits.Stall = time.Minute
		})
		c.start()
		c.makeActive("a")
		a := c.nodes["a"]
		heal := disks.hang(t, "c", logFiles)
		a.writeFor(1200 * time.Millisecond) // later, the refusal names the disk
		check, _ := a.group.CheckStop(t.Context(), "b")
		if !strings.Contains(fmt.Sprint(check.Why), "ms behind") {
			t.Errorf("against a stop of b: %v", check.Why)
		}
		a.writeFor(4800 * time.Millisecond)
		s := a.group.ClusterStatus(t.Context(), false)
		for _, lag := range []admin.Lag{s.Nodes[2].Lag, c.nodes["c"].nodeStatus().Lag} {
			if lag.Records < 50 || lag.Seconds < 5 {
				t.Errorf("the lag of c is %+v", lag)
			}
		}
		if !slices.ContainsFunc(s.Alarms, func(x string) bool { return strings.Contains(x, "s behind") }) {
			t.Errorf("alarms: %v", s.Alarms)
		}
		heal()
		waitMayStop(t, a.Node, "b", "")
	})
}
