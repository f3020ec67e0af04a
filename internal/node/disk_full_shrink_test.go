//go:build integration

package node

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"repld/internal/group/diskspace"
	"repld/internal/group/store"
	"repld/internal/group/syncset"
	"repld/internal/kv"
	"repld/internal/operate/admin"
	"repld/internal/operate/settings"
	"repld/test/support/bubble"
	"repld/test/support/faultfs"
)

// R6, R30
func TestShrinkDoesNotWaitForFullStandby(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c, _ := startShrinkingPair(t, func(_ string, o *Options) { o.Disk.Reserve = 8 << 20 })
		a := c.nodes["a"]
		c.fillDisk("b")
		began := time.Now()
		a.mustSet("alone")
		if took := time.Since(began); took > 400*time.Millisecond {
			t.Errorf("the write took %v", took)
		}
		token, err := a.group.Token.Load(t.Context())
		if err != nil || token.Sync.K != 0 {
			t.Errorf("the token has the sync set %s: %v", token.Sync, err)
		}
		c.fillDisk("a") // b follows again
		c.waitSyncRestored("a", 1)
	})
}

// R23, R30, R36: the data has filled the disk of the standby, and is then deleted.
func TestFullStandbyReturnsWhenDataFits(t *testing.T) {
	for _, way := range []string{"replctl reseed", "--discard-copy", "emptied"} {
		bubble.Run(t, way, func(t *testing.T) {
			c, _ := startShrinkingPair(t, func(name string, o *Options) {
				o.Disk.Reserve, o.State.Memtable = 2<<20, 256<<10
				if name == "b" && way == "replctl reseed" {
					o.Mode, o.ApplyDelay = settings.ModeLagged, time.Second
				}
			})
			a, b := c.nodes["a"], c.nodes["b"]
			value, noise := make([]byte, 50_000), rand.NewChaCha8([32]byte{})
			write := func(from, to int) {
				for i := from; i < to; i++ {
					_, _ = noise.Read(value) // never fails
					requireNoError(t, a.set(fmt.Sprint(i), string(value)))
				}
			}
			write(0, 60)
			a.writeFor(2 * time.Second)
			disk := c.disks["b"].(*faultfs.Disk)
			disk.SetCapacity(disk.Used() + 400<<10)
			a.writeFor(time.Second)
			disk.SetCapacity(disk.Used() + 2<<20) // the reserve file takes no space on this disk
			write(60, 120)
			a.writeFor(3 * time.Second)
			if !b.group.Seq.DiskFull() || b.get("before") == "" || b.get("119") != "" {
				t.Fatalf("while the data does not fit: %s", c)
			}
			discard := admin.ReseedRequest{DiscardCopy: true}
			if _, err := admin.Reseed.Run(t.Context(), b.api(), discard, ignore); err == nil {
				t.Fatal("the copy was given up for one that does not fit")
			}
			ask(t, a.serve(t)(), "FLUSHALL")
			if way == "--discard-copy" {
				write(0, 30)
			}
			a.writeFor(8 * time.Second)
			if !strings.Contains(b.alarm(diskspace.Alarm), "replctl reseed b --discard-copy") ||
				!strings.Contains(a.alarm(syncset.AlarmDegraded), "until its disk has space") {
				t.Fatalf("no alarm names the way back: %s", c)
			}
			switch way {
			case "replctl reseed":
				if !strings.Contains(b.alarm(diskspace.Alarm), "the delayed state is lost") {
					t.Errorf("the alarm of a lagged standby: %s", b.alarm(diskspace.Alarm))
				}
				if b.reseed(t, admin.ReseedRequest{DiscardCopy: true, Plan: true}).Discards {
					t.Fatal("the copy would be given up although a second one fits")
				}
				b.reseed(t, discard)
			case "emptied": // the data fits, but the log does not
				c.stop("b")
				disk = faultfs.NewDisk()
				disk.SetCapacity(6 << 20)
				c.disks["b"] = disk
				c.start("b")
			case "--discard-copy":
				_, err := admin.Reseed.Run(t.Context(), b.api(), admin.ReseedRequest{}, ignore)
				if err == nil || !strings.Contains(err.Error(), way) {
					t.Fatalf("without consent: %v", err)
				}
				plan := b.reseed(t, admin.ReseedRequest{DiscardCopy: true, Plan: true})
				if !plan.Discards || b.get("before") == "" {
					t.Fatalf("after the plan %+v: %s", plan, c)
				}
				b.reseed(t, admin.ReseedRequest{DiscardCopy: true})
			}
			c.waitSyncRestored("a", 1)
			c.waitSettled("a")
		})
	}
}

// R36: a full standby leaves the free space to a group of its process that has given up its copy.
func TestFullStandbyWaitsForCopyOfSibling(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		var siblings diskspace.Siblings
		start := func() *cluster {
			c, _ := startShrinkingPair(t, func(name string, o *Options) {
				o.Disk.Reserve = 8 << 20
				if name == "b" {
					o.Siblings = &siblings
				}
			})
			for i := range 4 { // several segments
				requireNoError(t, c.nodes["a"].set("k", incompressible(200_000, uint64(i))))
			}
			c.fillDisk("b")
			return c
		}
		seeded, other := start(), start()
		requireNoError(t, seeded.nodes["b"].group.Replacer.DiscardCopy(t.Context(), "test"))
		if seeded.nodes["b"].group.Store.Complete() {
			t.Error("a discarded copy is complete")
		}
		seeded.stop("b")
		seeded.start("b")
		if alarm := seeded.nodes["b"].alarm(store.AlarmState); !strings.Contains(alarm, "restarted") {
			t.Errorf("after a restart: %s", alarm)
		}
		other.nodes["a"].writeFor(time.Second)
		other.disks["b"].(*faultfs.Disk).SetCapacity(1 << 30)
		other.nodes["a"].writeFor(time.Second)
		alarm := other.nodes["b"].alarm(diskspace.Alarm)
		if !strings.Contains(alarm, "its new copy") || !strings.Contains(alarm, "--group default") {
			t.Errorf("the other group has the alarm %q", alarm)
		}
		seeded.disks["b"].(*faultfs.Disk).SetCapacity(1 << 30)
		other.waitSyncRestored("a", 1)
		seeded.waitSettled("a")
	})
}

// A standby that had no space for one snapshot is offered a smaller one as soon as there is one.
func TestSnapshotIsNotReusedAfterStateShrank(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		a := startThreeNodes(t, nil).nodes["a"]
		offered := func(id string) (string, int64) {
			snap, err := a.group.Store.AcquireID(t.Context(), id, 0)
			requireNoError(t, err)
			defer snap.Release()
			return snap.Manifest().ID, snap.Manifest().Bytes()
		}
		for i := range 8 {
			requireNoError(t, a.set(fmt.Sprint(i), incompressible(200_000, uint64(i))))
		}
		first, large := offered("")
		if again, _ := offered(""); again != first {
			t.Error("the snapshot of an unchanged state is not reused")
		}
		ask(t, a.serve(t)(), "FLUSHALL")
		requireNoError(t, a.group.State.Use(t.Context(), func(ctx context.Context, st *kv.Store) error {
			return st.CompactAll(ctx, 1<<30, nil)
		}))
		a.writeFor(time.Second)
		if resumed, _ := offered(first); resumed != first {
			t.Error("a transfer cannot be resumed")
		}
		if _, size := offered(""); size >= large {
			t.Errorf("the snapshot has %d bytes, and had %d", size, large)
		}
	})
}
