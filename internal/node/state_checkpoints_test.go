package node

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/internal/base/durable"
	"repld/internal/group/store"
	"repld/internal/kv"
	"repld/internal/operate/admin"
	"repld/snapshot"
	"repld/test/support/bubble"
	"repld/test/support/faultfs"
	"repld/test/support/testenv"
)

// checkpoint makes the node take a checkpoint.
func (m *testNode) checkpoint(t *testing.T) admin.Checkpoint {
	t.Helper()
	r, err := admin.Checkpoints.Run(t.Context(), m.api(), admin.CheckpointsRequest{Create: true}, ignore)
	if err != nil || len(r.Checkpoints) == 0 {
		t.Fatalf("checkpoints %+v: %v", r, err)
	}
	return r.Checkpoints[0]
}

// divergedPair returns a partitioned cluster in which b was promoted with data loss and lacks
// records that a has applied.
func divergedPair(t *testing.T, disk vfs.FS) *cluster {
	t.Helper()
	c := newCluster(t, 0, nil, "a", "b")
	if disk != nil {
		c.disks["a"] = disk
	}
	c.start()
	c.promote("a")
	a := c.nodes["a"]
	a.mustSet("one", "two")
	c.waitSettled("a")
	if cp := a.checkpoint(t); !cp.Rewind || cp.Digest == 0 || cp.Keys != 2 {
		t.Fatalf("checkpoint %+v", cp)
	}
	a.mustPut(t, "two", "changed")
	a.mustSet("three")
	c.waitSettled("a")
	c.network.partition()
	a.mustPut(t, "one", "alone")
	a.mustSet("alone")
	a.checkpoint(t) // belongs to the discarded history
	if _, err := c.nodes["b"].promote(admin.PromoteRequest{AllowDataLoss: true}); err != nil {
		t.Fatal(err)
	}
	c.nodes["b"].mustSet("four")
	return c
}

// waitConverged waits until a follows b and has the same state.
func (c *cluster) waitConverged(t *testing.T) {
	t.Helper()
	c.waitSettled("b")
	until(t, func() error {
		a, b := c.nodes["a"].localDigest(t), c.nodes["b"].localDigest(t)
		if a != b {
			return fmt.Errorf("a has %+v, b has %+v: %s", a, b, c)
		}
		return nil
	})
	for key, want := range map[string]string{"one": "one", "two": "changed", "three": "three", "four": "four", "alone": ""} {
		if got := c.nodes["a"].get(key); got != want {
			t.Errorf("%s is %q on a, want %q", key, got, want)
		}
	}
}

// localDigest digests a node's own state as it is.
func (m *testNode) localDigest(t *testing.T) kv.Digest {
	t.Helper()
	st, err := m.group.State.Acquire()
	if err != nil {
		return kv.Digest{} // being replaced
	}
	defer m.group.State.Release()
	sn, err := st.Snapshot()
	if err != nil {
		t.Fatal(err)
	}
	defer sn.Close()
	d, err := sn.Digest(t.Context(), 0)
	if err != nil {
		t.Fatal(err)
	}
	return d
}

// An old active with a diverged state rewinds to one of its own checkpoints and replays from there.
// It keeps its log, receives only what it lacks, and quarantines the records that only it had (R9,
// R15).
func TestRewindToCheckpoint(t *testing.T) { bubble.Test(t, testRewindToCheckpoint) }
func testRewindToCheckpoint(t *testing.T) {
	c := divergedPair(t, nil)
	a := c.nodes["a"].group
	c.network.heal()
	c.waitConverged(t)
	if a.Log.Start().LSN != 0 {
		t.Errorf("a was seeded: its log begins at %s", a.Log.Start())
	}
	if n := a.NodeStatus().Diverged; n != 1 {
		t.Errorf("%d suffixes set aside", n)
	}
	for _, cp := range a.Store.Ring.List() {
		if !a.Store.OnLocalLog(cp.Position) {
			t.Errorf("a checkpoint of the history that was given up is kept: %s", cp.Position)
		}
	}
	if !a.Fence.Voter() {
		t.Error("a has no vote")
	}
	c.nodes["a"].checkpoint(t)
	c.stop("a")
	c.start("a")
	c.waitConverged(t)
}

// If the log is trimmed while a checkpoint is being read, the state is left unchanged, because the
// checkpoint could not be rolled forward.
func TestRewindDuringTrim(t *testing.T) { bubble.Test(t, testRewindDuringTrim) }
func testRewindDuringTrim(t *testing.T) {
	c := newCluster(t, 0, withSmallLog(128<<10), "a")
	c.start("a")
	c.promote("a")
	a := c.nodes["a"]
	a.mustSet("one")
	at := a.checkpoint(t).Position
	held, ok := a.group.Store.Ring.Acquire(func(m snapshot.Manifest) bool { return m.Position == at })
	if !ok {
		t.Fatal("no checkpoint")
	}
	defer held.Release()
	a.fill(512 << 10)
	until(t, func() error {
		if start := a.logStart(); start.LSN <= at.LSN {
			return fmt.Errorf("log begins at %s", start)
		}
		return nil
	})
	if err := a.group.Store.RestoreCheckpoint(held); err == nil || errors.Is(err, store.ErrRewind) {
		t.Fatalf("rewound to %s, the log begins at %s: %v", at, a.logStart(), err)
	}
	a.mustSet("two")
}

// A checkpoint that is damaged, or that the log does not reach back to, is not used: the node is
// seeded by its peer as before.
func TestRewindImpossible(t *testing.T) { bubble.Test(t, testRewindImpossible) }
func testRewindImpossible(t *testing.T) {
	c := divergedPair(t, nil)
	a := c.nodes["a"].group
	for _, cp := range a.Store.Ring.List() {
		table := slices.MaxFunc(cp.Files, func(x, y snapshot.File) int { return cmp.Compare(x.Size, y.Size) })
		f, err := c.disks["a"].Create(c.disks["a"].PathJoin(cp.Dir, table.Name), vfs.WriteCategoryUnspecified)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := f.Write(make([]byte, table.Size)); err != nil || f.Close() != nil {
			t.Fatal(err)
		}
	}
	c.network.heal()
	c.waitConverged(t)
	if a.Log.Start().LSN == 0 {
		t.Error("a was not seeded")
	}
}

// After a power cut at any point of a rewind, the node opens and becomes a valid standby (R15,
// D22).
func TestRewindCrash(t *testing.T) {
	testenv.Long(t)
	bubble.Test(t, testRewindCrash)
}
func testRewindCrash(t *testing.T) {
	disk := newCrashRecorder()
	c := divergedPair(t, disk)
	disk.setRecording(true)
	c.network.heal()
	c.waitConverged(t)
	c.stop("a")
	followed := 0
	for i, at := range disk.setRecording(false) {
		c.disks["a"] = at.left
		n, err := Open(c.options("a"))
		if err != nil {
			t.Errorf("power cut before %s: %v", at.before, err)
			continue
		}
		if fileExists(t, at.left, n.file("state.back")) {
			t.Errorf("power cut before %s: %s is left", at.before, "state.back")
		}
		if err := n.Close(); err != nil {
			t.Error(err)
		}
		if strings.Contains(at.before, "state.back") || i%40 == 0 {
			followed++
			c.start("a")
			c.waitConverged(t)
			c.stop("a")
		}
	}
	if followed < 5 {
		t.Errorf("only %d cuts were followed, of %d", followed, len(disk.all))
	}
}

// Checkpoints are taken automatically, are listed, and are deleted first when disk space is low.
func TestCheckpointsGoFirst(t *testing.T) { bubble.Test(t, testCheckpointsGoFirst) }
func testCheckpointsGoFirst(t *testing.T) {
	disk := faultfs.NewDisk()
	disk.SetCapacity(1 << 30)
	c := newCluster(t, 0, func(name string, o *Options) {
		withTinyFiles(name, o)
		o.Disk.Reserve = 4 << 20
		o.Checkpoints.Every, o.Checkpoints.Count = 20*time.Millisecond, 2
	}, "a")
	c.disks["a"] = disk
	c.start()
	a := c.nodes["a"]
	until(t, func() error {
		a.mustSet(fmt.Sprint(time.Now().UnixNano()))
		if s := a.nodeStatus().Checkpoints; s == nil || s.Count != 2 || s.Newest.LSN == 0 {
			return fmt.Errorf("status %+v", s)
		}
		return nil
	})
	until(t, func() error { // keep space low but sufficient for writes, as usage changes
		disk.SetCapacity(disk.Used() + 3<<20)
		if n := len(a.group.Store.Ring.List()); n > 0 {
			return fmt.Errorf("%d checkpoints are kept on a disk that is short", n)
		}
		if !a.group.Store.DiskLow() {
			return errors.New("not noticed")
		}
		return nil
	})
	disk.SetCapacity(1 << 30)
	a.mustSet("goes on")
	until(t, func() error {
		if len(a.group.Store.Ring.List()) == 0 {
			return errors.New("no checkpoint after there was room again")
		}
		return nil
	})
}

// A checkpoint outside the log's history, which a crash may leave, is dropped when the node opens.
func TestCheckpointOfAnotherHistory(t *testing.T) { bubble.Test(t, testCheckpointOfAnotherHistory) }
func testCheckpointOfAnotherHistory(t *testing.T) {
	c := newCluster(t, 0, nil, "a")
	c.start()
	a := c.nodes["a"]
	a.mustSet("one")
	good := a.checkpoint(t)
	a.mustSet("two")
	other := a.checkpoint(t)
	c.stop("a")
	fs := c.disks["a"]
	m, err := snapshot.ReadManifest(fs, other.Dir)
	if err != nil {
		t.Fatal(err)
	}
	m.Position.Hash ^= 1
	b, err := m.Encode()
	if err != nil {
		t.Fatal(err)
	}
	if err := durable.ReplaceFile(fs, fs.PathJoin(other.Dir, snapshot.ManifestName), b); err != nil {
		t.Fatal(err)
	}
	c.start()
	if all := c.nodes["a"].group.Store.Ring.List(); len(all) != 1 || all[0].ID != good.ID {
		t.Fatalf("kept %+v", all)
	}
}
