package node

import (
	"bytes"
	"errors"
	"maps"
	"os"
	"strings"
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/internal/base/durable"
	"repld/internal/operate/admin"
	"repld/test/support/bubble"
	"repld/wal"
)

// requireRefusal checks that two starts fail with want and keep the files of dirs. It returns the
// message.
func (c *cluster) requireRefusal(want string, dirs ...string) (message string) {
	c.t.Helper()
	before := hashFiles(c.t, c.disks["a"], dirs...)
	for range 2 {
		_, err := Open(c.options("a"))
		if err == nil || !strings.Contains(err.Error(), want) {
			c.t.Fatalf("got %v, want %q", err, want)
		}
		message = err.Error()
	}
	if after := hashFiles(c.t, c.disks["a"], dirs...); !maps.Equal(before, after) {
		c.t.Errorf("the files were %x, and are %x", before, after)
	}
	return message
}

// stopAndLoseTail writes a key and stops the node, whose state then has that key. It applies harm
// to the log from the key's frame on, and removes the evidence of the clean stop.
func (c *cluster) stopAndLoseTail(harm func(tail []byte)) {
	a, disk := c.nodes["a"], c.disks["a"]
	lastSegment := func() wal.SegmentInfo {
		all := a.group.Log.Segments()
		return all[len(all)-1]
	}
	before := lastSegment()
	a.mustSet("lost")
	if lastSegment().Path != before.Path {
		c.t.Fatal("the write began a segment")
	}
	c.stop("a")
	editFile(c.t, disk, before.Path, func(b []byte) []byte { harm(b[before.Bytes:]); return b })
	requireNoError(c.t, disk.Remove(disk.PathJoin(walDir, "clean")))
}

func (c *cluster) moveAwayNamedFiles(refusal string) {
	_, paths, _ := strings.Cut(refusal, "out of the data directory: ")
	for _, path := range strings.Fields(paths) {
		requireNoError(c.t, c.disks["a"].Rename(path, "kept-"+c.disks["a"].PathBase(path)))
	}
}

func zeroTail(tail []byte)   { clear(tail) }
func garbleTail(tail []byte) { copy(tail, bytes.Repeat([]byte("rot "), 1024)) }

func TestLostLogNeedsAnEmptyDataDirectory(t *testing.T) {
	bubble.Run(t, "single node", func(t *testing.T) {
		n := startCheckpointedNode(t, nil)
		n.stop("a")
		requireNoError(t, n.disk.RemoveAll(walDir))
		n.editManifest(flipFirstRecord)
		n.requireRefusal("move the data directory away", stateDir, n.older.Dir, n.newer.Dir)
		requireNoError(t, n.disk.Rename(n.options("a").Dir, "kept"))
		n.start()
		n.waitSettled("a")
		if got := n.nodes["a"].get("key-00000"); got != "" {
			t.Errorf("the new node has the value %q", got)
		}
		n.nodes["a"].mustSet("new")
	})
}

// R8
// Faults: D10 (the MANIFEST and the end of the log of a single node are damaged)
func TestRebuildNeedsConsentIfTheLogMayBeShort(t *testing.T) {
	for name, x := range map[string]struct {
		tail  func([]byte)
		state func(*checkpointedNode)
	}{
		"only a table shows it": {zeroTail, func(n *checkpointedNode) { n.editManifest(flipFirstRecord) }},
		"only the log shows it": {garbleTail, func(n *checkpointedNode) { requireNoError(n.t, n.disk.RemoveAll(stateDir)) }},
		"reads as older":        {garbleTail, func(n *checkpointedNode) { n.editManifest(flipSecondRecord) }},
	} {
		bubble.Run(t, name, func(t *testing.T) {
			n := startCheckpointedNode(t, nil)
			n.stopAndLoseTail(x.tail)
			x.state(n)
			kept := []string{n.older.Dir, n.newer.Dir}
			if found, _ := durable.Exists(n.disk, stateDir); found {
				kept = append(kept, stateDir)
			}
			n.moveAwayNamedFiles(n.requireRefusal("may lack acknowledged writes", kept...))
			n.requireWhole()
		})
	}
	for name, harm := range map[string]func([]byte) []byte{"unreadable": flipFirstRecord, "older": flipSecondRecord} {
		bubble.Run(t, "log from LSN 1, MANIFEST "+name, func(t *testing.T) {
			c := newCluster(t, 0, nil, "a")
			c.start()
			until(t, func() error { return c.nodes["a"].set("kept", "1") })
			c.stopAndLoseTail(garbleTail)
			n := &checkpointedNode{cluster: c, disk: c.disks["a"], want: map[string]string{"kept": "1"}}
			n.editManifest(harm)
			c.moveAwayNamedFiles(c.requireRefusal("may lack acknowledged writes", stateDir))
			n.requireWhole()
		})
	}
}

func TestCheckpointDoesNotReplaceStateOfAnotherHistory(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		other := startCheckpointedNode(t, nil)
		other.nodes["a"].mustSet("theirs")
		other.stop("a")
		n := startCheckpointedNode(t, nil)
		n.nodes["a"].mustSet("ours", "and", "some", "more")
		n.want["ours"] = n.nodes["a"].get("ours")
		n.stop("a")
		requireNoError(t, n.disk.RemoveAll(stateDir))
		_, err := vfs.Clone(other.disk, n.disk, stateDir, stateDir, vfs.CloneSync)
		requireNoError(t, err)
		n.requireRefusal("the state of another history", stateDir, n.older.Dir, n.newer.Dir)
		requireNoError(t, n.disk.Rename(stateDir, "their-state"))
		n.requireWhole()
	})
}

// stagingFailsFS cannot create the directory in which a state is rebuilt.
type stagingFailsFS struct {
	vfs.FS
	err error
}

func (fs stagingFailsFS) MkdirAll(dir string, perm os.FileMode) error {
	if strings.Contains(dir, "state.back") {
		return &os.PathError{Op: "mkdir", Path: dir, Err: fs.err}
	}
	return fs.FS.MkdirAll(dir, perm)
}

func TestObstructedRebuildAdvisesNoRestore(t *testing.T) {
	for want, cause := range map[string]error{"free disk space": syscall.ENOSPC, "correct that": syscall.EIO} {
		bubble.Run(t, want, func(t *testing.T) {
			n := startCheckpointedNode(t, nil)
			n.stop("a")
			n.editManifest(flipFirstRecord)
			n.disks["a"] = stagingFailsFS{n.disk, cause}
			if message := n.requireRefusal(want, stateDir); strings.Contains(message, "restore") {
				t.Error(message)
			}
			n.disks["a"] = n.disk
			n.requireWhole()
		})
	}
}

// Faults: D10 (the MANIFEST and a segment of a single node are damaged)
func TestRebuildWithDamagedLog(t *testing.T) {
	start := func(t *testing.T) (*checkpointedNode, []wal.SegmentInfo) {
		n := startCheckpointedNode(t, nil)
		a := n.nodes["a"]
		for from := 120; len(a.group.Log.Segments()) < 3; from += 40 {
			a.fillKeys(from, from+40)
		}
		requireNoError(t, a.group.Store.CreateCheckpoint(t.Context()))
		a.mustSet("last")
		n.want["last"] = a.get("last")
		segments := a.group.Log.Segments()
		n.stop("a")
		n.editManifest(flipFirstRecord)
		return n, segments
	}
	bubble.Run(t, "in a segment before the checkpoint", func(t *testing.T) {
		n, segments := start(t)
		corruptFile(t, n.disk, segments[0].Path, segments[0].Bytes/2)
		n.requireWhole()
	})
	bubble.Run(t, "in the last segment", func(t *testing.T) {
		n, segments := start(t)
		last := segments[len(segments)-1]
		flip := func(b []byte) []byte { b[last.Bytes-1-frameTail] ^= 1; return b }
		editFile(t, n.disk, last.Path, flip)
		n.requireRefusal("only an intact copy of the file", stateDir, walDir)
		editFile(t, n.disk, last.Path, flip)
		n.requireWhole()
	})
}

func TestDamagedStateStaysUntilTheLogHasRebuiltIt(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := newCluster(t, 0, nil, "a")
		c.start()
		until(t, func() error { return c.nodes["a"].set("kept", "1") })
		c.stop("a")
		n := &checkpointedNode{cluster: c, disk: c.disks["a"], want: map[string]string{"kept": "1"}}
		n.editManifest(flipFirstRecord)
		isKeptByStart := func() bool {
			err := c.open("a").Close() // it applies nothing
			found, statErr := durable.Exists(n.disk, stateDir+".damaged")
			requireNoError(t, errors.Join(err, statErr))
			return found
		}
		if first, second := isKeptByStart(), isKeptByStart(); !first || !second {
			t.Errorf("kept by the first start: %t, by the second: %t", first, second)
		}
		n.requireWhole()
		c.stop("a")
		if isKeptByStart() {
			t.Error("it is kept after the rebuild")
		}
	})
}

// R8
// Faults: D1, D19 (a single node is killed, and its only segment is cut short or removed)
func TestSingleNodeNeedsConsentToLoseItsNewestWrites(t *testing.T) {
	for name, isCut := range map[string]bool{"cut short": true, "removed": false} {
		bubble.Run(t, name, func(t *testing.T) {
			c := newCluster(t, 0, nil, "a")
			c.start()
			c.waitSettled("a")
			c.nodes["a"].mustSet("first", "second")
			segment := c.nodes["a"].group.Log.Segments()[0]
			c.nodes["a"].mustSet("lost")
			killed := c.copyOfDisk("a")
			c.stop("a")
			c.disks["a"] = killed
			if isCut {
				editFile(t, killed, segment.Path, func(b []byte) []byte { return b[:segment.Bytes+10] })
			} else {
				requireNoError(t, killed.Remove(segment.Path))
			}
			refusal := c.requireRefusal("move away the file newest", walDir)
			if strings.Contains(refusal, "replctl promote a --bootstrap") == isCut {
				t.Errorf("the advice is %s", refusal)
			}
			requireNoError(t, killed.Remove(killed.PathJoin(walDir, "newest")))
			c.start()
			if !isCut {
				c.nodes["a"].mustPromote(admin.PromoteRequest{Bootstrap: true})
			}
			c.waitSettled("a")
			c.nodes["a"].mustSet("new")
			if got := c.nodes["a"].get("second"); (got != "") != isCut {
				t.Errorf("the key before the loss is %q", got)
			}
		})
	}
}
