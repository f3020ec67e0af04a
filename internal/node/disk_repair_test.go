package node

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/internal/base/durable"
	"repld/internal/group/peers"
	"repld/internal/group/repair"
	"repld/internal/group/store"
	"repld/internal/kv"
	"repld/internal/operate/admin"
	"repld/test/support/bubble"
	"repld/test/support/testenv"
	"repld/wal"
)

// withTinyFiles makes segments and memtables small, so that little data makes several files.
func withTinyFiles(_ string, o *Options) {
	o.WAL.SegmentSize, o.State.Memtable, o.WAL.RepairWait = 8<<10, 64<<10, waitTimeout
}

// fillKeys writes keys with values that do not compress.
func (m *testNode) fillKeys(from, to int) {
	m.t.Helper()
	for i := from; i < to; i++ {
		value := make([]byte, 300)
		rng := rand.NewChaCha8([32]byte{byte(i), byte(i >> 8)})
		_, _ = rng.Read(value) // it never fails
		until(m.t, func() error { return m.set(fmt.Sprintf("key-%05d", i), string(value)) })
	}
}

// editFile rewrites a file of a stopped node.
func editFile(t *testing.T, fs vfs.FS, path string, fn func(b []byte) []byte) {
	t.Helper()
	f, err := fs.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	b, err := io.ReadAll(f)
	if err := errors.Join(err, f.Close()); err != nil {
		t.Fatal(err)
	}
	out, err := fs.Create(path, vfs.WriteCategoryUnspecified)
	if err != nil {
		t.Fatal(err)
	}
	_, err = out.Write(fn(b))
	if err := errors.Join(err, out.Sync(), out.Close()); err != nil {
		t.Fatal(err)
	}
}

// filesOf lists the files of a directory that end with a suffix, by their names.
func filesOf(t *testing.T, fs vfs.FS, dir, suffix string) (paths []string) {
	t.Helper()
	names, err := fs.List(dir)
	if err != nil {
		t.Fatal(err)
	}
	for _, n := range names {
		if strings.HasSuffix(n, suffix) {
			paths = append(paths, fs.PathJoin(dir, n))
		}
	}
	slices.Sort(paths)
	return paths
}

// damageLastSegment changes the first frame of the last segment in use, which no start skips.
func damageLastSegment(t *testing.T, fs vfs.FS) string {
	t.Helper()
	for _, path := range slices.Backward(filesOf(t, fs, walDir, ".seg")) {
		inUse := false
		editFile(t, fs, path, func(b []byte) []byte {
			if inUse = b[0] != 0; inUse {
				b[256+wal.HeaderSize] ^= 1
			}
			return b
		})
		if inUse {
			return path
		}
	}
	t.Fatal("no segment is in use")
	return ""
}

const walDir, stateDir = "data/groups/default/wal", "data/groups/default/state"

// expectSameState checks that all nodes have the same digest.
func (c *cluster) expectSameState(active string) {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), waitTimeout)
	defer cancel()
	if _, err := c.nodes[active].compareDigests(ctx); err != nil {
		c.t.Fatal(err)
	}
}

// A standby whose log was damaged while it was stopped fetches the missing frames from a peer,
// reports the repair, and remains a voter (R1, R8).
// Faults: D8, D9, D12 (bytes overwritten in the log of a stopped node: middle, end, header); D19 (a
// segment removed)
func TestRepairFromPeer(t *testing.T) {
	testenv.Long(t)
	var c *cluster
	noise := bytes.Repeat([]byte("not a frame, whatever one may think. "), 30)
	for name, harm := range map[string]func(s []wal.SegmentInfo){
		"middle": func(s []wal.SegmentInfo) {
			editFile(t, c.disks["b"], s[1].Path, func(b []byte) []byte { copy(b[2000:], noise); return b })
		},
		"header": func(s []wal.SegmentInfo) {
			editFile(t, c.disks["b"], s[2].Path, func(b []byte) []byte { b[40] ^= 1; return b })
		},
		"removed": func(s []wal.SegmentInfo) { requireNoError(t, c.disks["b"].Remove(s[1].Path)) },
		"end": func(s []wal.SegmentInfo) {
			last := s[len(s)-1]
			editFile(t, c.disks["b"], last.Path, func(b []byte) []byte { copy(b[last.Bytes-100:last.Bytes], noise); return b })
		},
	} {
		bubble.Run(t, name, func(t *testing.T) {
			c = startThreeNodes(t, withTinyFiles)
			c.nodes["a"].fillKeys(0, 120)
			c.waitSettled("a")
			voter, segments := c.nodes["b"].isVoter(), c.nodes["b"].group.Log.Segments()
			c.stop("b")
			harm(segments)
			c.start("b")
			g := c.nodes["b"].group
			if !voter || !g.Fence.Voter() {
				t.Error("repaired, it does not count")
			}
			until(t, func() error {
				if g.Alarms.Get(repair.AlarmLog) == "" || g.Repairs.Count() == 0 {
					return errors.New("nothing says that the log was repaired")
				}
				return nil
			})
			c.waitSettled("a")
			c.expectSameState("a")
		})
	}
}

func requireNoError(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// A node with a damaged log and no reachable peer refuses to start, names the damage and changes
// nothing. While it waits, it only reports to peers that it is being repaired (R8, R11, R12).
// Faults: D8 (bytes overwritten; the peers are unavailable)
func TestRepairWithoutPeers(t *testing.T) { bubble.Test(t, testRepairWithoutPeers) }
func testRepairWithoutPeers(t *testing.T) {
	c := startThreeNodes(t, withTinyFiles)
	c.nodes["a"].fillKeys(0, 60)
	c.waitSettled("a")
	c.stop("b")
	damaged := damageLastSegment(t, c.disks["b"])
	c.network.partition()
	o := c.options("b")
	o.WAL.RepairWait = 200 * time.Millisecond
	_, err := Open(o)
	if !errors.Is(err, wal.ErrCorrupt) || !strings.Contains(err.Error(), damaged) || !strings.Contains(err.Error(), "no peer could repair it") {
		t.Fatalf("%v", err)
	}
	opened := make(chan error, 1)
	var n *Node
	go func() {
		var err error
		n, err = Open(c.options("b"))
		opened <- err
	}()
	c.network.heal()
	if err := mustReceive(t, opened, "the repair"); err != nil {
		t.Fatal(err)
	}
	requireNoError(t, n.Close())
	c.start("b")
	c.waitSettled("a")
}

// If the peers have trimmed the frames needed for a repair, the log is quarantined once another
// node is active. The node is reseeded and does not count until then (R8, R9, R11).
// Faults: D8 (bytes overwritten; the peers' logs begin later)
func TestUnrepairableLogIsQuarantined(t *testing.T) {
	testenv.Long(t)
	bubble.Test(t, testUnrepairableLogIsQuarantined)
}
func testUnrepairableLogIsQuarantined(t *testing.T) {
	c := startThreeNodes(t, func(name string, o *Options) {
		withTinyFiles(name, o)
		if name != "b" {
			o.WAL.Retain, o.WAL.TrimEvery = 16<<10, 10*time.Millisecond
		}
	})
	c.nodes["a"].fillKeys(0, 60)
	c.waitSettled("a")
	c.stop("b")
	c.nodes["a"].fillKeys(60, 200)
	until(t, func() error {
		for _, n := range []string{"a", "c"} {
			if at := c.nodes[n].logStart(); at.LSN < 60 {
				return fmt.Errorf("log of %s begins at %s", n, at)
			}
		}
		return nil
	})
	damageLastSegment(t, c.disks["b"])
	n := c.open("b")
	if n.isVoter() {
		t.Errorf("a node that lost acked records counts: %s %v", c, n.alarmList())
	}
	requireNoError(t, n.Close())
	c.start("b")
	c.waitSettled("a")
	c.expectSameState("a")
	if kept := filesOf(t, c.disks["b"], "data/groups/default/diverged", ""); len(kept) == 0 {
		t.Error("nothing was kept")
	}
}

// A damaged state is rebuilt from the node's own log if that is complete, or else from a peer's
// snapshot. The node remains a voter because its log is intact, but cannot be promoted without a
// state.
// Faults: D10 (a table overwritten, found when it is read or checked); D7 (a MANIFEST damaged,
// removed, or cut so that it opens as an empty state)
func TestStateRebuilt(t *testing.T) {
	harms := map[string]func(fs vfs.FS) error{
		"manifest overwritten": func(fs vfs.FS) error {
			editFile(t, fs, filesIn(t, fs, "MANIFEST")[0], func(b []byte) []byte { copy(b[len(b)/2:], "damaged"); return b })
			return nil
		},
		"manifest empty": func(fs vfs.FS) error {
			editFile(t, fs, filesIn(t, fs, "MANIFEST")[0], func([]byte) []byte { return nil })
			return nil
		},
		"table missing": func(fs vfs.FS) error { return fs.Remove(filesOf(t, fs, stateDir, ".sst")[0]) },
		"half made": func(fs vfs.FS) error {
			for _, p := range filesIn(t, fs, "MANIFEST") {
				requireNoError(t, fs.Remove(p))
			}
			return nil
		},
		"gone": func(fs vfs.FS) error { return fs.RemoveAll(stateDir) },
		"suspected table": func(fs vfs.FS) error {
			editFile(t, fs, filesOf(t, fs, stateDir, ".sst")[0], func(b []byte) []byte { b[len(b)/3] ^= 1; return b })
			return durable.ReplaceFile(fs, "data/groups/default/state.suspect", []byte("test\n"))
		},
	}
	for _, trimmed := range []bool{false, true} {
		bubble.Run(t, fmt.Sprintf("log trimmed=%t", trimmed), func(t *testing.T) {
			c := startThreeNodes(t, func(name string, o *Options) {
				withTinyFiles(name, o)
				if trimmed {
					o.WAL.Retain, o.WAL.TrimEvery = 24<<10, 10*time.Millisecond
				}
			})
			c.nodes["a"].fillKeys(0, 150)
			c.waitSettled("a")
			if trimmed {
				until(t, func() error {
					if at := c.nodes["b"].logStart(); at.LSN == 0 {
						return errors.New("log not trimmed")
					}
					return nil
				})
			}
			for name, harm := range harms {
				if testing.Short() && name != "manifest empty" && name != "suspected table" {
					continue
				}
				c.stop("b")
				requireNoError(t, harm(c.disks["b"]))
				n := c.open("b")
				if !n.isVoter() {
					t.Errorf("%s: a node whose log is whole does not count", name)
				}
				if lacks := n.stateMissingReason(); lacks != "" && !trimmed {
					t.Errorf("%s: state lacks %q", name, lacks)
				}
				requireNoError(t, n.Close())
				c.start("b")
				if trimmed {
					_, err := c.nodes["b"].promote(admin.PromoteRequest{})
					if g := c.nodes["b"].group; err == nil && g.State.MissingReason() != "" {
						t.Errorf("%s: promoted without a state", name)
					}
					if err == nil { // the snapshot was faster
						c.promote("a")
					}
				}
				c.waitSettled("a")
				until(t, func() error {
					if g := c.nodes["b"].group; g.State.Applied() != c.nodes["a"].applied() {
						return fmt.Errorf("%s: %s of %s applied, lacks %q", name, g.State.Applied(), c.nodes["a"].applied(), g.State.MissingReason())
					}
					return nil
				})
				c.expectSameState("a")
			}
		})
	}
}

// filesIn lists the files of the state whose names begin with a prefix.
func filesIn(t *testing.T, fs vfs.FS, prefix string) (paths []string) {
	for _, p := range filesOf(t, fs, stateDir, "") {
		if strings.HasPrefix(fs.PathBase(p), prefix) {
			paths = append(paths, p)
		}
	}
	if len(paths) == 0 {
		t.Fatalf("no file %s…", prefix)
	}
	return paths
}

// A single node rebuilds its state from its log. If the log has been trimmed, it refuses to start,
// gives the fix and keeps its files.
func TestSingleNodeRebuildsState(t *testing.T) { bubble.Test(t, testSingleNodeRebuildsState) }
func testSingleNodeRebuildsState(t *testing.T) {
	for _, trimmed := range []bool{false, true} {
		c := newCluster(t, 0, func(name string, o *Options) {
			withTinyFiles(name, o)
			if trimmed {
				o.WAL.Retain, o.WAL.TrimEvery = 24<<10, 10*time.Millisecond
			}
		}, "a")
		c.start()
		c.nodes["a"].fillKeys(0, 120)
		if trimmed {
			until(t, func() error {
				if at := c.nodes["a"].logStart(); at.LSN == 0 {
					return errors.New("log not trimmed")
				}
				return nil
			})
		}
		want := c.nodes["a"].get("key-00007")
		c.stop("a")
		editFile(t, c.disks["a"], filesIn(t, c.disks["a"], "MANIFEST")[0], func([]byte) []byte { return nil })
		if trimmed {
			for range 2 {
				if _, err := Open(c.options("a")); err == nil || !strings.Contains(err.Error(), "restore") {
					t.Fatalf("%v", err)
				}
			}
			continue
		}
		c.start()
		until(t, func() error {
			if got := c.nodes["a"].get("key-00007"); got != want {
				return fmt.Errorf("%q, want %q", got, want)
			}
			return nil
		})
	}
}

// A single node with a trimmed log keeps a state with a corrupt table, because it is the only copy.
// It serves the readable part, even after restarts.
// Faults: D10, D25 (a table changed under a node without peers)
func TestSingleNodeKeepsCorruptState(t *testing.T) { bubble.Test(t, testSingleNodeKeepsCorruptState) }
func testSingleNodeKeepsCorruptState(t *testing.T) {
	c := newCluster(t, 0, func(name string, o *Options) {
		withTinyFiles(name, o)
		o.WAL.Retain, o.WAL.TrimEvery, o.Scrub.Rate = 24<<10, 10*time.Millisecond, 0
	}, "a")
	c.start()
	c.nodes["a"].fillKeys(0, 120)
	until(t, func() error {
		if at := c.nodes["a"].logStart(); at.LSN == 0 {
			return errors.New("log not trimmed")
		}
		return nil
	})
	// After the first block, which holds the system rows that a node needs to start.
	corruptFile(t, c.disks["a"], filesOf(t, c.disks["a"], stateDir, ".sst")[0], 4500)
	c.nodes["a"].group.Scrub.Trigger()
	for start := range 2 {
		until(t, func() error {
			if c.nodes["a"].alarm(store.AlarmState) == "" {
				return errors.New("no alarm")
			}
			return nil
		})
		c.nodes["a"].mustSet("more")
		if start == 0 { // later starts remember it
			requireNoError(t, c.nodes["a"].group.Store.MarkStateSuspect(errors.New("a compaction failed, say")))
		}
		c.stop("a")
		c.start()
		c.waitSettled("a")
		if got := c.nodes["a"].get("more"); got != "more" {
			t.Fatalf("read %q", got)
		}
		// A read of the damaged block fails, and the node keeps serving.
		st, err := c.nodes["a"].group.State.Acquire()
		requireNoError(t, err)
		snap, err := st.Snapshot()
		requireNoError(t, err)
		_, err = snap.Digest(t.Context(), 0)
		requireNoError(t, snap.Close())
		c.nodes["a"].group.State.Release()
		if !errors.Is(err, kv.ErrCorrupt) {
			t.Fatalf("reading all rows: %v", err)
		}
		c.nodes["a"].mustSet("after the read")
	}
}

// slowReader returns a few bytes per second.
type slowReader struct{ each int }

func (d slowReader) Read(b []byte) (int, error) {
	time.Sleep(time.Second)
	return min(d.each, len(b)), nil
}

// A peer that sends almost nothing does not block a repair, while one that is merely slow may
// continue (R12).
func TestRepairFromSlowPeer(t *testing.T) {
	for each, ends := range map[int]bool{100: true, peers.FramesChunk / 5: false} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithCancel(t.Context())
			s := peers.FrameStream{ReadCloser: io.NopCloser(slowReader{each}), Idle: time.AfterFunc(peers.FramesIdle, cancel), Stop: cancel}
			b := make([]byte, peers.FramesChunk)
			for range 60 {
				if _, err := s.Read(b); err != nil {
					t.Fatal(err)
				}
			}
			if (ctx.Err() != nil) != ends {
				t.Errorf("%d bytes a second: %v after a minute", each, ctx.Err())
			}
			_ = s.Close()
		})
	}
}
