package node

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"repld/internal/group/syncset"
	"repld/internal/operate/admin"
	"repld/test/support/bubble"
	"repld/test/support/faultfs"
)

// These tests check R34.

// slowDisks holds the file systems of nodes whose syncs a test can disturb.
type slowDisks map[string]*faultfs.FS

// install is a function that tunes a cluster.
func (d slowDisks) install(name string, o *Options) {
	d[name] = faultfs.New(o.FS, 1)
	o.FS = d[name]
}

// onSync injects a fault into the syncs of matching files, until heal is called.
func (d slowDisks) onSync(name, files string, fault faultfs.Fault) (heal func()) {
	rule := faultfs.Rule{Ops: []faultfs.Kind{faultfs.OpSync}, Path: files, Fault: fault}
	return d[name].Add(rule).Stop
}

// hang blocks the syncs of matching files, until heal is called or the test ends.
func (d slowDisks) hang(t *testing.T, name, files string) (heal func()) {
	healed := make(chan struct{})
	stop := d.onSync(name, files, func(c *faultfs.Call) (int, error) {
		<-healed
		return c.Do()
	})
	heal = sync.OnceFunc(func() {
		stop()
		close(healed)
	})
	t.Cleanup(heal)
	return heal
}

const logFiles = "wal/*"

// writeFor writes ten times a second for a span of simulated time.
func (m *testNode) writeFor(span time.Duration) {
	m.t.Helper()
	tick := time.NewTicker(100 * time.Millisecond)
	defer tick.Stop()
	for end := time.Now().Add(span); time.Now().Before(end); <-tick.C {
		requireNoError(m.t, m.set("load", "1"))
	}
}

// R36
func TestHungStandbyLeavesSyncSetUntilItKeepsUp(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		const shrinkAfter = 2 * time.Second
		disks := slowDisks{}
		c, _ := startShrinkingPair(t, func(name string, o *Options) {
			disks.install(name, o)
			o.Sync.ShrinkAfter = shrinkAfter
		})
		a := c.nodes["a"]
		a.writeFor(time.Second)
		heal := disks.hang(t, "b", logFiles)
		began := time.Now()
		requireNoError(t, a.set("alone", "1"))
		if took := time.Since(began); took < shrinkAfter || took > shrinkAfter*12/10 {
			t.Errorf("the write took %v of simulated time", took)
		}
		a.writeFor(shrinkAfter)
		if text := a.alarm(syncset.AlarmDegraded); !strings.Contains(text, "b is out until it") {
			t.Errorf("the alarm is %q", text)
		}
		heal()
		a.writeFor(shrinkAfter / 5)
		if set := a.nodeStatus().Sync; set.K != 1 {
			t.Errorf("b has caught up, and the set is %v", set)
		}
	})
}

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
