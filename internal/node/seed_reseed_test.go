package node

import (
	"testing"

	"repld/internal/operate/admin"
	"repld/test/support/bubble"
)

// A reseed from the active replaces a wrong state, and can be repeated.
func TestReseedReplacesWrongState(t *testing.T) { bubble.Test(t, testReseedReplacesWrongState) }
func testReseedReplacesWrongState(t *testing.T) {
	c := startThreeNodes(t, nil)
	a := c.nodes["a"]
	a.load(t, 100)
	c.waitSettled("a")
	c.stop("b")
	c.tamperRow("b", "\x01m000077", "\x00\x00planted")
	c.start("b")
	for range 2 {
		a.mustSet("connected") // b catches up only over a new connection
		c.waitSettled("a")
		c.nodes["b"].reseed(t, admin.ReseedRequest{})
		a.expectReplicasEqual(t)
	}
}
