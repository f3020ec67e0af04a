package node

import (
	"fmt"
	"testing"

	"repld/test/support/bubble"
	"repld/wal"
)

// R12, R15: a node that granted an epoch to a failed candidate follows the winner of that epoch, as
// the failed candidate does. (Found by test/sim, seed 1178, where it kept requesting the loser's
// log.)
func TestGrantedToALoser(t *testing.T) { bubble.Test(t, testGrantedToALoser) }
func testGrantedToALoser(t *testing.T) {
	c := newCluster(t, 0, nil, "a", "b", "c")
	c.start()
	c.promote("a")
	c.waitSettled("a")
	epoch := c.nodes["a"].fenceEpoch()
	c.stop("a")
	// C requests the next epoch and stops before a replies.
	for _, name := range []string{"b", "c"} {
		if err := c.nodes[name].group.Fence.Grant(epoch+1, "c", wal.SyncSet{Version: 1}); err != nil {
			t.Fatal(err)
		}
		c.stop(name)
	}
	c.start("a")
	c.promote("a") // needs no peer, since a was the active and k = 0
	if now := c.nodes["a"].fenceEpoch(); now != epoch+1 {
		t.Fatalf("epoch %d after %d: not the one that b has granted c", now, epoch)
	}
	c.start("b", "c")
	c.waitSettled("a")
	if f := c.nodes["b"].group.Fence; f.Holder() != "a" || f.Epoch() != epoch+1 {
		t.Fatalf("b obeys %d of %s", f.Epoch(), f.Holder())
	}
	c.nodes["a"].mustSet("after")
	c.waitSettled("a")
	until(t, func() error {
		if alarms := c.nodes["a"].alarmList(); len(alarms) > 0 {
			return fmt.Errorf("all obey a, and the alarms are %q", alarms)
		}
		return nil
	})
}
