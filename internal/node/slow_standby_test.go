package node

import (
	"strings"
	"sync"
	"testing"
	"time"

	"repld/internal/group/syncset"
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
