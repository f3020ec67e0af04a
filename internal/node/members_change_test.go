package node

import (
	"strings"
	"testing"

	"repld/internal/operate/admin"
	"repld/test/support/bubble"
	"repld/test/support/testenv"
)

// R12: node add ends, and names the address, when the new node never connects.
func TestAddEndsWithoutProgress(t *testing.T) {
	testenv.Long(t)
	bubble.Test(t, testAddEndsWithoutProgress)
}
func testAddEndsWithoutProgress(t *testing.T) {
	c := newCluster(t, 1, func(_ string, o *Options) { onRaft(o) }, "a", "b")
	c.start()
	c.promote("a")
	c.waitSettled("a")
	a := c.nodes["a"]
	out := c.detach("b")
	if _, err := a.remove("b", true); err != nil { // a single node is cheap to simulate for minutes
		t.Fatal(err)
	}
	_ = mustReceive(t, out.ended, "the end of the removed node")
	_, err := admin.AddNode.Run(t.Context(), a.group.API(), admin.AddNodeRequest{Node: "d", Addrs: []string{"d:1"}}, ignore)
	if err == nil || !strings.Contains(err.Error(), "no connection to d at d:1") {
		t.Errorf("node add: %v", err)
	}
}
