package node

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"testing"
	"time"

	"repld/internal/kv"
	"repld/internal/operate/admin"
	"repld/internal/operate/events"
	"repld/test/support/bubble"
	"repld/test/support/faultfs"
	"repld/test/support/testenv"
)

const (
	seedLogBudget = 128 << 10
	seedRate      = 256 << 10 // the state of 1 MiB takes 4 s
)

// withTrimmedLog returns an active whose log no longer reaches back, and the spare d.
func withTrimmedLog(t *testing.T, disks map[string]*faultfs.Disk) (*cluster, *testNode) {
	t.Helper()
	c, a := withSpare(t, func(name string, o *Options) {
		withSmallLog(seedLogBudget)(name, o)
		o.Limits.BulkRate, o.WAL.TrimEvery = seedRate, 100*time.Millisecond
		if disk := disks[name]; disk != nil {
			o.FS = disk
		}
	})
	a.fill(1 << 20)
	state, err := a.group.State.Acquire()
	requireNoError(t, err)
	requireNoError(t, state.Flush()) // trimming alone may leave the last records in the memtable
	a.group.State.Release()
	until(t, func() error {
		if start, size := a.logStart().LSN, a.group.Store.StateDiskBytes(); start < 100 || size < 1<<20 {
			return fmt.Errorf("the log starts at %d, and the state has %d bytes", start, size)
		}
		return nil
	})
	return c, a
}

// writeAt writes incompressible data at a rate in bytes per second, until stop is called.
func (m *testNode) writeAt(rate int) (stop func()) {
	ctx, cancel := context.WithCancel(m.t.Context())
	var writer sync.WaitGroup
	writer.Go(func() {
		noise, value := rand.NewChaCha8([32]byte{1}), make([]byte, rate/10)
		for ctx.Err() == nil {
			_, _ = noise.Read(value) // never fails
			if err := m.set("load", string(value)); err != nil {
				m.t.Error(err)
			}
			<-time.After(100 * time.Millisecond)
		}
	})
	return func() { cancel(); writer.Wait() }
}

func (m *testNode) snapshotsInstalled() (n int) {
	all, _ := m.events.Since(0, 0)
	for _, e := range all {
		if e.Kind == events.Snapshot {
			n++
		}
	}
	return n
}

// waitSeedingAlarm waits until the alarm about d contains words, or has ended if words is "".
func (m *testNode) waitSeedingAlarm(words string) {
	m.t.Helper()
	until(m.t, func() error {
		if text := m.group.Alarms.Get("seeding d"); !strings.Contains(text, words) || words == "" && text != "" {
			return fmt.Errorf("the alarm is %q, want %q", text, words)
		}
		return nil
	})
}

func requireSeedingFailure(t *testing.T, err error, words string) {
	t.Helper()
	if e, ok := errors.AsType[*admin.Error](err); !ok || e.Code != admin.CodeSeeding || !strings.Contains(e.Message, words) {
		t.Fatalf("got %v, want a seeding failure with %q", err, words)
	}
}

// R12: one copy suffices as long as it is faster than the writes, although they exceed the log's
// budget several times meanwhile, and the transfer is interrupted.
func TestSeedingOutlastsLogBudget(t *testing.T) {
	testenv.Long(t)
	bubble.Test(t, testSeedingOutlastsLogBudget)
}
func testSeedingOutlastsLogBudget(t *testing.T) {
	c, a := withTrimmedLog(t, nil)
	stop := a.writeAt(seedRate / 2)
	added := a.startAdd(admin.AddNodeRequest{Node: "d"})
	c.start("d")
	until(t, func() error {
		if s := c.nodes["d"].group.Receiver.Status().Seeding; s == nil || s.Done < s.Total/4 {
			return errors.New("d has received too little")
		}
		return nil
	})
	first := c.nodes["d"].group.Receiver.Status().Seeding.ID
	c.stop("d")
	<-time.After(3 * time.Second)
	c.start("d")
	requireNoError(t, mustReceive(t, added, "the end of node add"))
	stop()
	if d := c.nodes["d"]; d.snapshotsInstalled() != 1 || d.group.NodeStatus().Seed.Snapshot != first {
		t.Errorf("d has installed %d snapshots, the last one %+v; the first was %s", d.snapshotsInstalled(), d.group.NodeStatus().Seed, first)
	}
	until(t, func() error {
		if n := a.group.Log.Bytes(); n > seedLogBudget {
			return fmt.Errorf("the log still has %d bytes", n)
		}
		return nil
	})
}

// R12: a copy that cannot catch up, or whose log does not fit on the active's disk, fails with that
// cause. It succeeds by itself once the writes have ended.
func TestSeedingFailsWithCause(t *testing.T) {
	testenv.Long(t)
	for cause, free := range map[string]int64{"limits.bulk_rate": 0, "free up disk space": 4 << 20} {
		bubble.Run(t, cause, func(t *testing.T) {
			disk := faultfs.NewDisk()
			c, a := withTrimmedLog(t, map[string]*faultfs.Disk{"a": disk})
			if free > 0 {
				disk.SetCapacity(disk.Used() + free)
			}
			a.group.Sender.SetBulkRate(seedRate / 8)
			stop := a.writeAt(2 * seedRate)
			added := a.startAdd(admin.AddNodeRequest{Node: "d"})
			c.start("d")
			err := mustReceive(t, added, "the end of node add")
			stop()
			requireSeedingFailure(t, err, cause)
			a.waitSeedingAlarm(cause)
			a.group.Sender.SetBulkRate(0)
			a.waitSeedingAlarm("")
			c.waitSettled("a")
		})
	}
}

// Faults: D5 (a snapshot that is larger than the free space)
func TestSnapshotMustFit(t *testing.T) {
	testenv.Long(t)
	bubble.Test(t, testSnapshotMustFit)
}
func testSnapshotMustFit(t *testing.T) {
	disks := map[string]*faultfs.Disk{}
	c, a := withTrimmedLog(t, disks)
	plan, err := admin.AddNode.Run(t.Context(), a.api(), admin.AddNodeRequest{Node: "d", Plan: true}, ignore)
	if e := plan.Copy; err != nil || e.Bytes < 1<<20 || e.NeededBytes <= e.Bytes || e.Rate != seedRate || e.RateAssumed {
		t.Fatalf("the plan is %+v: %v", e, err)
	}
	disk := faultfs.NewDisk()
	disks["d"] = disk
	c.start("d")
	disk.SetCapacity(disk.Used() + 1<<20)
	added := a.startAdd(admin.AddNodeRequest{Node: "d"})
	requireSeedingFailure(t, mustReceive(t, added, "the end of node add"), "not enough disk space")
	a.waitSeedingAlarm("not enough disk space")
	if fileExists(t, disk, "data/groups/default/incoming") {
		t.Error("a part of the snapshot occupies the disk")
	}
	disk.SetCapacity(disk.Used() + plan.Copy.NeededBytes)
	_, err = a.add("d")
	requireNoError(t, err)
	a.waitSeedingAlarm("")

	disk.SetCapacity(disk.Used() + 1<<20)
	for _, req := range []admin.ReseedRequest{{Plan: true}, {}} {
		if _, err := admin.Reseed.Run(t.Context(), c.nodes["d"].api(), req, ignore); !strings.Contains(fmt.Sprint(err), "nothing was changed: the copy needs") {
			t.Errorf("reseed %+v: %v", req, err)
		}
	}
}

// A reseed that falls behind ends with the cause.
func TestReseedFailsWithCause(t *testing.T) {
	testenv.Long(t)
	bubble.Test(t, testReseedFailsWithCause)
}
func testReseedFailsWithCause(t *testing.T) {
	c, a := withTrimmedLog(t, nil)
	a.group.Sender.SetBulkRate(seedRate / 8)
	defer a.writeAt(2 * seedRate)()
	ctx, cancel := context.WithTimeout(t.Context(), waitTimeout)
	defer cancel()
	if _, err := admin.Reseed.Run(ctx, c.nodes["c"].api(), admin.ReseedRequest{}, ignore); !strings.Contains(fmt.Sprint(err), "wal.retain") {
		t.Errorf("reseed: %v", err)
	}
}

// A copy that is made from the log has the disk budget of a snapshot.
func TestCopyOfLogMustFit(t *testing.T) {
	testenv.Long(t)
	bubble.Test(t, testCopyOfLogMustFit)
}
func testCopyOfLogMustFit(t *testing.T) {
	const reserve = 512 << 10
	var disk *faultfs.Disk
	c, a := withSpare(t, func(name string, o *Options) {
		if name == "d" && disk != nil {
			o.FS, o.Disk.Reserve = disk, reserve
		}
	})
	a.fill(4 << 20)
	flush := func(_ context.Context, st *kv.Store) error { return st.Flush() }
	requireNoError(t, a.group.State.Use(t.Context(), flush))
	disk = faultfs.NewDisk()
	c.start("d")
	disk.SetCapacity(disk.Used() + 2*reserve) // too little for a snapshot too
	added := a.startAdd(admin.AddNodeRequest{Node: "d"})
	requireSeedingFailure(t, mustReceive(t, added, "the end of node add"), "not enough disk space")
	a.waitSeedingAlarm("not enough disk space")
	disk.SetCapacity(disk.Used() + 1<<30)
	a.waitSeedingAlarm("")
	_, err := a.add("d")
	requireNoError(t, err)
	if n := c.nodes["d"].snapshotsInstalled(); n != 0 {
		t.Errorf("d has installed %d snapshots instead of copying the log", n)
	}
}
