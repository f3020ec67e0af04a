//go:build integration

package node

import (
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/internal/operate/admin"
	"repld/test/support/bubble"
)

// The node that replaces the preferred one takes its preference, and no failback interrupts that.
func TestReplacementInheritsPreference(t *testing.T) {
	bubble.Test(t, testReplacementInheritsPreference)
}
func testReplacementInheritsPreference(t *testing.T) {
	c := startPreferring(t)
	ctx, quiet := t.Context(), func(admin.Event) {}
	removed := c.detach("c")
	_, err := c.nodes["a"].remove("c", true)
	requireNoError(t, err)
	_ = mustReceive(t, removed.ended, "the end of a removed node")
	c.disks["c"] = vfs.NewMem()
	c.start("c")
	_, err = admin.AddNode.Run(ctx, c.nodes["a"].group.API(), admin.AddNodeRequest{Node: "c", InPlaceOf: "a"}, quiet)
	requireNoError(t, err)
	c.switchOverTo("b")
	c.expectActiveAfterFailback("b")
	removed = c.detach("a")
	_, err = c.nodes["b"].remove("a", true)
	requireNoError(t, err)
	_ = mustReceive(t, removed.ended, "the end of a removed node")
	time.Sleep(takeBack + 2*time.Second)
	if !c.nodes["c"].active() {
		t.Errorf("c is not the active: %s", c)
	}
}
