package node

import (
	"strings"
	"testing"

	"repld/test/support/bubble"
)

// If its data directory is deleted, the active exits with the cause, so that another node can take
// over with the acked writes.
// Faults: D26 (the directory's lock file is removed under the active)
func TestDirectoryRemoved(t *testing.T) { bubble.Test(t, testDirectoryRemoved) }
func testDirectoryRemoved(t *testing.T) {
	c := startThreeNodes(t, nil)
	a := c.detach("a")
	a.mustSet("key")
	requireNoError(t, c.disks["a"].Remove("data/LOCK"))
	if err := mustReceive(t, a.ended, "the end of a node without its directory"); err == nil || !strings.Contains(err.Error(), "was removed") {
		t.Fatalf("the node ended with %v", err)
	}
	c.promote("b")
	if got := c.nodes["b"].get("key"); got != "key" {
		t.Errorf("b has %q", got)
	}
}
