package node

import (
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"repld/test/support/bubble"
	"repld/test/support/crashmem"
	"repld/test/support/testenv"
	"repld/wal"
)

// crashRecorder captures the disk image that a power cut would leave before each operation that
// makes data durable.
type crashRecorder struct {
	vfs.FS
	mem *crashmem.FS

	mu  sync.Mutex
	on  bool
	all []crashImage
}

type crashImage struct {
	before string
	left   *crashmem.FS
}

func newCrashRecorder() *crashRecorder {
	c := &crashRecorder{mem: crashmem.New()}
	c.FS = errorfs.Wrap(c.mem, errorfs.InjectorFunc(func(op errorfs.Op) error {
		switch op.Kind {
		case errorfs.OpFileSync, errorfs.OpFileSyncData, errorfs.OpRename, errorfs.OpRemove, errorfs.OpRemoveAll:
			c.mu.Lock()
			defer c.mu.Unlock()
			if c.on && len(c.all) < 400 {
				c.takeLocked(fmt.Sprintf("operation %d on %s", op.Kind, op.Path))
			}
		default:
		}
		return nil
	}))
	return c
}

func (c *crashRecorder) takeLocked(before string) {
	// All or nothing: a real file system that keeps only a part preserves the order of directory
	// changes.
	for _, percent := range []int{0, 100} {
		c.all = append(c.all, crashImage{fmt.Sprintf("%s, %d%% of what was not synced is left", before, percent), c.mem.CrashClone(crash(percent, uint64(len(c.all))))})
	}
}

func (c *crashRecorder) take(before string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.takeLocked(before)
}

func (c *crashRecorder) setRecording(on bool) []crashImage {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.on = on
	return c.all
}

// After a power cut at any point of its first start, a node becomes active again without consent
// and has the first write if it was acked. Directories must be durable before their contents (R1,
// R11, D21).
func TestFirstStartCrash(t *testing.T) {
	testenv.Long(t)
	bubble.Test(t, testFirstStartCrash)
}
func testFirstStartCrash(t *testing.T) {
	disk := newCrashRecorder()
	disk.setRecording(true)
	c := newCluster(t, 0, nil, "a")
	c.disks["a"] = disk
	c.start()
	c.nodes["a"].mustSet("acked")
	unacked := len(disk.setRecording(false))
	disk.take("anything after the ack")
	c.stop("a")
	all := disk.setRecording(false)
	if unacked < 20 {
		t.Fatalf("only %d moments", unacked)
	}
	for i, at := range all {
		again := newCluster(t, 0, nil, "a")
		again.disks["a"] = at.left
		again.start()
		a := again.nodes["a"]
		until(t, func() error {
			if !a.active() {
				return fmt.Errorf("power cut before %s: %s", at.before, again)
			}
			return nil
		})
		if got := a.get("acked"); got != "acked" && i >= unacked {
			t.Errorf("power cut before %s: the acked write is gone", at.before)
		}
		again.stop("a")
	}
}

// A witness reopens after a power cut at any point of its first start. That needs the epoch file to
// be durable before the identity (R3).
func TestWitnessFirstStartCrash(t *testing.T) {
	testenv.Long(t)
	bubble.Test(t, testWitnessFirstStartCrash)
}
func testWitnessFirstStartCrash(t *testing.T) {
	c, disk := newWitnessCluster(t, 1, nil, "a", "b"), newCrashRecorder()
	open := func(fs vfs.FS) error {
		o := c.options("w")
		o.FS = fs
		w, err := OpenWitness(o)
		if err != nil {
			return err
		}
		return w.Close()
	}
	disk.setRecording(true)
	requireNoError(t, open(disk))
	all := disk.setRecording(false)
	if len(all) < 10 {
		t.Fatalf("only %d moments", len(all))
	}
	for _, at := range all {
		if err := open(at.left); err != nil {
			t.Errorf("power cut before %s: %v", at.before, err)
		}
	}
}

// A standby reopens after a power cut at any point of its reseeding (R11, R15, D22). One of the
// crash images is run to completion. The standby's log, which the active has in full, is not copied
// to diverged/, because the disk may never have enough space for that.
// Faults: D22 (a power cut at any moment of a re-seeding)
func TestInstallCrash(t *testing.T) {
	testenv.Long(t)
	bubble.Test(t, testInstallCrash)
}
func testInstallCrash(t *testing.T) {
	disk := newCrashRecorder()
	c := newCluster(t, 0, withSmallLog(256<<10), "a", "b")
	c.disks["b"] = disk
	c.start()
	c.promote("a")
	c.nodes["a"].mustSet("first")
	c.waitSettled("a")
	a := c.nodes["a"]
	at := a.logEnd().LSN
	until(t, func() error {
		if b := c.nodes["b"].group; b.State.Applied().LSN < at {
			return fmt.Errorf("b has applied %s, not %d", b.State.Applied(), at)
		}
		return nil
	})
	c.stop("b")
	a.fill(1 << 20)
	until(t, func() error {
		if a.logStart().LSN <= at {
			return errors.New("b can still follow from the log")
		}
		return nil
	})
	disk.setRecording(true)
	c.start("b")
	c.waitSettled("a")
	c.stop("b")
	installs := 0
	for _, at := range disk.setRecording(false) {
		c.disks["b"] = at.left
		n, err := Open(c.options("b"))
		if err != nil {
			t.Errorf("power cut before %s: %v", at.before, err)
			continue
		}
		if saved, err := wal.ListDiverged(at.left, n.file("diverged")); err != nil || len(saved) > 0 {
			t.Errorf("power cut before %s: saved %+v, %v", at.before, saved, err)
		}
		if err := n.Close(); err != nil {
			t.Error(err)
		}
		if strings.Contains(at.before, "state.new") {
			installs++
			c.start("b")
			c.waitSettled("a")
			c.stop("b")
		}
	}
	if installs == 0 {
		t.Errorf("no cut falls into the install, of %d", len(disk.all))
	}
}
