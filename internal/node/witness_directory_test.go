//go:build integration

package node

import (
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/test/support/bubble"
)

// A witness takes over the directory that it used as a single node, unless a client wrote to it.
func TestWitnessAfterSingleNode(t *testing.T) {
	for name, keys := range map[string][]string{"unused": nil, "written": {"key"}} {
		t.Run(name, func(t *testing.T) { bubble.Test(t, func(t *testing.T) { testWitnessAfterSingleNode(t, keys) }) })
	}
}

func testWitnessAfterSingleNode(t *testing.T, keys []string) {
	disk := vfs.NewMem()
	alone := newCluster(t, 0, func(_ string, o *Options) { o.FS, o.Peers = disk, nil }, "w")
	alone.start("w")
	alone.waitSettled("w")
	alone.nodes["w"].mustSet(keys...)
	alone.stop("w")

	c := newWitnessCluster(t, 1, nil, "a", "b")
	if len(keys) > 0 {
		o := c.options("w")
		o.FS = disk
		if _, err := OpenWitness(o); err == nil || !strings.Contains(err.Error(), "holds the log of a data node") {
			t.Errorf("got %v", err)
		}
		return
	}
	w, stop := c.witness(disk)
	c.start("a", "b")
	until(t, w.checkReady)
	c.promote("a")
	c.waitSettled("a")
	stop()
	if again, _ := c.witness(disk); again.id.Incarnation != w.id.Incarnation || again.fence.Holder() != "a" {
		t.Errorf("the next start has incarnation %s and holder %q", again.id.Incarnation, again.fence.Holder())
	}
}

// R20: a witness that is started once as a single data node serves nothing, and keeps its vote.
func TestWitnessAfterStartWithoutPeers(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := newWitnessCluster(t, 1, func(_ string, o *Options) { withAutoFailover(o) }, "a", "b")
		disk := vfs.NewMem()
		w, stop := c.witness(disk)
		c.start("a", "b")
		c.makeActive("a")
		stop()

		alone := newCluster(t, 0, func(_ string, o *Options) { o.FS, o.Peers = disk, nil }, "w")
		alone.start("w")
		alone.nodes["w"].waitForAlarmText("put peers back")
		alone.stop("w")

		again, _ := c.witness(disk)
		if again.id.Incarnation != w.id.Incarnation {
			t.Error("the witness has lost its identity")
		}
		until(t, again.checkReady)
	})
}
