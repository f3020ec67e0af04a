package node

import (
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/internal/kv"
	"repld/test/support/bubble"
	"repld/test/support/crashmem"
)

// A state whose position is not in the log's history is invalid, even if the log is long enough. It
// is rebuilt from the log.
func TestStateOfAnotherCopy(t *testing.T) { bubble.Test(t, testStateOfAnotherCopy) }
func testStateOfAnotherCopy(t *testing.T) {
	life := func(value string) (*cluster, vfs.FS) {
		c := newCluster(t, 0, nil, "a")
		disk := c.disks["a"]
		c.start()
		until(t, func() error { return c.nodes["a"].set("key", value) })
		c.stop("a")
		return c, disk
	}
	c, disk := life("ours")
	_, other := life("another one's")
	requireNoError(t, disk.RemoveAll(stateDir))
	if ok, err := vfs.Clone(other, disk, stateDir, stateDir, vfs.CloneSync); err != nil || !ok {
		t.Fatalf("copy: %t, %v", ok, err)
	}
	c.start()
	a := c.nodes["a"]
	until(t, func() error { return a.write(func(*kv.Txn) error { return nil }) })
	if got := a.get("key"); got != "ours" {
		t.Fatalf("the state says %q", got)
	}
}

// R8, R11: a standby that truncates a damaged last frame, which may have been acked, stops being a
// voter, even across a restart.
// Faults: D9 (the last frame of a killed standby changed, recorded only in its log)
func TestDoubtfulLogDoesNotVote(t *testing.T) { bubble.Test(t, testDoubtfulLogDoesNotVote) }
func testDoubtfulLogDoesNotVote(t *testing.T) {
	c := newCluster(t, 1, nil, "a", "b")
	disk := crashmem.New()
	c.disks["b"] = disk
	c.start()
	c.promote("a")
	c.nodes["a"].mustSet("x", "y", "z")
	c.waitSettled("a")
	segments := c.nodes["b"].group.Log.Segments()
	last := segments[len(segments)-1]
	// killed: no clean-stop mark, and the state has flushed nothing.
	left := disk.CrashClone(crash(100, 1))
	c.stop("b")
	editFile(t, left, last.Path, func(b []byte) []byte { b[last.Bytes-1-frameTail] ^= 1; return b })
	c.disks["b"] = left
	for range 2 {
		n := c.open("b")
		doubt, votes := n.group.Store.Recovery.Doubt, n.isVoter()
		requireNoError(t, n.Close())
		if !doubt || votes {
			t.Fatalf("doubt %t, votes %t", doubt, votes)
		}
	}
}

// frameTail is more than what follows a frame's payload and less than a payload.
const frameTail = 12
