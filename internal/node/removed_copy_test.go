package node

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"repld/internal/base/durable"
	"repld/internal/operate/admin"
	"repld/internal/sharding"
	"repld/test/support/bubble"
)

// R9: the copy of a node that has left may be deleted only if the group has all of its records,
// whether or not the group's log still reaches back to them.
func TestRemovedCopyNeedsProof(t *testing.T) { bubble.Test(t, testRemovedCopyNeedsProof) }
func testRemovedCopyNeedsProof(t *testing.T) {
	c := newCluster(t, 0, withSmallLog(128<<10), "a", "b", "c")
	c.start()
	c.promote("a")
	c.nodes["a"].mustSet("everywhere")
	c.waitSettled("a")
	c.stop("b")
	c.stop("c")
	c.nodes["a"].mustSet("only on a")
	c.stop("a")
	c.start("b")
	b := c.nodes["b"]
	until(t, func() error {
		_, err := b.promote(admin.PromoteRequest{Sync: new(0), AllowDataLoss: true})
		return err
	})
	expect := func(node string, forge bool, want string) {
		t.Helper()
		err := sharding.CheckCopy(c.disks[node], "data/groups/default", 0, func(req admin.ContainsRequest) (admin.ContainsResult, error) {
			if forge { // another history that has used the same epoch number
				req.Log.List[len(req.Log.List)-1].First.Hash++
			}
			return b.group.Contains(t.Context(), req)
		})
		if !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("the copy of %s: got %v, want %q", node, err, want)
		}
	}
	expect("a", false, "the group lacks its records")
	expect("c", false, "<nil>")
	end := b.group.Log.End().LSN
	b.fill(1 << 20)
	until(t, func() error {
		if b.logStart().LSN <= end {
			return errors.New("the log is not trimmed")
		}
		return nil
	})
	expect("a", false, "the group lacks its records")
	expect("c", false, "<nil>")
	expect("c", true, "nothing proves")
	requireNoError(t, durable.ReplaceFile(c.disks["c"], "data/groups/default/hold", []byte("{}")))
	expect("c", false, "it is held")
	requireNoError(t, c.disks["c"].MkdirAll("data/groups/default/diverged/1-2-3", 0o700))
	expect("c", false, "diverged records")
}
