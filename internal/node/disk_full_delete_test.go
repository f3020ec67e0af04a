package node

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"repld/internal/group/diskspace"
	"repld/internal/kv"
	"repld/test/support/bubble"
	"repld/test/support/faultfs"
	"repld/test/support/testenv"
)

// The disks of both nodes are full of keys. Deletes are allowed while other writes are rejected,
// reach the standby, and actually free space.
// Faults: D5 (disks of limited size, full of keys)
func TestDeleteOnFullDisk(t *testing.T) {
	testenv.Long(t)
	bubble.Test(t, testDeleteOnFullDisk)
}
func testDeleteOnFullDisk(t *testing.T) {
	c := newCluster(t, 1, func(name string, o *Options) {
		withTinyFiles(name, o)
		o.Disk.Reserve = 8 << 20
	}, "a", "b")
	disks := map[string]*faultfs.Disk{"a": faultfs.NewDisk(), "b": faultfs.NewDisk()}
	for name, d := range disks {
		d.SetCapacity(1 << 30)
		c.disks[name] = d
	}
	c.start()
	c.promote("a")
	c.waitSettled("a")
	a := c.nodes["a"]
	a.fillKeys(0, 400)
	expires := time.Now().Add(20 * time.Second)
	requireNoError(t, a.write(func(x *kv.Txn) error { return x.Set([]byte("brief"), []byte("x"), expires.UnixMilli()) }))
	c.waitSettled("a")
	for _, d := range disks {
		// This is below the minimum free space, a quarter of the reserve. This disk frees no
		// reserve.
		d.SetCapacity(d.Used() + 3<<19)
	}
	until(t, func() error {
		for _, m := range c.nodes {
			if m.alarm(diskspace.Alarm) == "" {
				return errors.New("no alarm")
			}
		}
		return nil
	})
	if err := a.set("more", "x"); err == nil || !strings.HasPrefix(err.Error(), "OOM") {
		t.Fatalf("a write on a full disk: %v", err)
	}
	var free, wanted int
	if _, err := fmt.Sscanf(a.alarm(diskspace.Alarm), "the disk is nearly full (%d MiB free, %d MiB", &free, &wanted); err != nil || free >= wanted {
		t.Errorf("%d MiB are too little and %d are wanted, %v: %s", free, wanted, err, a.alarm(diskspace.Alarm))
	}
	full := disks["a"].Used()
	until(t, func() error { // the standby goes on once it knows that the active is full, too
		return a.write(func(x *kv.Txn) error { _, err := x.Delete([]byte("key-00017")); return err })
	})
	if !time.Now().Before(expires) {
		t.Fatal("the key expired before the disk was full")
	}
	until(t, func() error { // one of 400 was deleted
		if keys := a.nodeStatus().Keys; keys != 399 {
			return fmt.Errorf("%d keys: nothing expires on a full disk", keys)
		}
		return nil
	})
	requireNoError(t, a.write(func(x *kv.Txn) error { return x.Clear() }))
	until(t, func() error {
		if now := disks["a"].Used(); now >= full {
			return fmt.Errorf("%d bytes are used, there were %d before the removal", now, full)
		}
		return nil
	})
	for _, d := range disks {
		d.SetCapacity(1 << 30)
	}
	a.mustSet("more")
	c.waitSettled("a")
}
