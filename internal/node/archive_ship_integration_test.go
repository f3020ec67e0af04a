//go:build integration

package node

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"repld/internal/group/diskspace"
	"repld/internal/operate/admin"
	"repld/internal/operate/events"
	"repld/test/support/bubble"
	"repld/test/support/faultfs"
	"repld/wal"
)

// A log-shipping standby is seeded from a backup and follows the archive, across a restart, without
// connecting to the cluster. Promoting it requires consent. It then serves as a separate cluster
// and ignores the archive (R1, R2, R11).
func TestLogShipping(t *testing.T) { bubble.Test(t, testLogShipping) }
func testLogShipping(t *testing.T) {
	c, dir := newArchivingCluster(t, nil)
	a := c.nodes["a"]
	for i := range 50 {
		a.mustSet(fmt.Sprintf("k%02d", i))
	}
	a.backup(t)
	a.mustPut(t, "k07", "changed")
	veto := filepath.Join(t.TempDir(), "veto")
	dr := newCluster(t, 0, func(_ string, o *Options) {
		o.Hooks.PrePromote = []string{"/bin/sh", "-c", "echo asked; test ! -e " + veto}
		o.Cluster = "shop-dr"
		o.Ship.URL, o.Ship.Of, o.Ship.Every = "file://"+dir, "shop", 10*time.Millisecond
	}, "z")
	dr.start()
	same := func() {
		t.Helper()
		until(t, func() error {
			a.mustSet("tick") // keeps the log going, so that its end is archived
			x, y := a.localDigest(t), dr.nodes["z"].localDigest(t)
			if x.Hash != y.Hash {
				return fmt.Errorf("the shipped state is %+v, the active's %+v: %s", y, x, dr)
			}
			return nil
		})
	}
	same()
	dr.stop("z")
	a.mustPut(t, "k08", "while it was away")
	dr.start()
	same()
	z := dr.nodes["z"]
	if got := z.get("k08"); got != "while it was away" {
		t.Errorf("k08 is %q", got)
	}
	s := z.nodeStatus()
	if s.Role != admin.RoleStandby || s.Link != "archive" || z.logStart().LSN == 0 {
		t.Errorf("status %+v", s)
	}
	if st := z.group.ClusterStatus(t.Context(), false); st.LacksActive() || st.ShipSource() != "shop" || len(st.Alarms) > 0 || st.TakeOver != nil {
		t.Errorf("a log-shipping standby that is well needs no active: %+v", st)
	}
	if err := z.set("x", "x"); err == nil {
		t.Error("a log-shipping standby takes writes")
	}
	for _, st := range a.nodeStatus().Standbys {
		if st.Node == "z" {
			t.Error("the active counts the log-shipping standby")
		}
	}
	plan, err := z.promote(admin.PromoteRequest{Plan: true})
	if err != nil || !plan.Allowed || !strings.Contains(plan.LossSummary, "shop acknowledged after LSN") {
		t.Fatalf("plan %+v, %v", plan, err)
	}
	if _, err := z.promote(admin.PromoteRequest{}); !refused(err) || !strings.Contains(err.Error(), "cannot be fenced") {
		t.Fatalf("promoted without consent: %v", err)
	}
	if err := os.WriteFile(veto, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := z.promote(admin.PromoteRequest{AllowDataLoss: true}); !refused(err) || !strings.Contains(err.Error(), "hook") {
		t.Fatalf("promoted against the hook: %v", err)
	}
	a.mustPut(t, "k06", "after the veto")
	same() // the archive is followed as before
	if err := os.Remove(veto); err != nil {
		t.Fatal(err)
	}
	r, err := z.promote(admin.PromoteRequest{AllowDataLoss: true})
	if err != nil || r.Epoch <= a.fenceEpoch() {
		t.Fatalf("promotion %+v, %v", r, err)
	}
	if plan.Epoch != r.Epoch || plan.Previous != r.Previous {
		t.Errorf("from epoch %d to %d, but the plan was %+v", r.Previous, r.Epoch, plan)
	}
	asked := 0
	all, _ := z.events.Since(0, 0)
	for _, e := range all {
		if e.Kind == events.Hook {
			asked++
		}
	}
	if asked != 2 {
		t.Errorf("pre_promote was asked %d times for two promotions", asked)
	}
	z.mustPut(t, "k08", "its own")
	a.mustPut(t, "k09", "not for z any more")
	a.waitArchived(t, a.logEnd().LSN)
	dr.stop("z")
	dr.start()
	z = dr.nodes["z"]
	until(t, func() error { // it takes over automatically from now on
		if !z.active() {
			return errors.New("not active after a restart")
		}
		return nil
	})
	if of := z.nodeStatus().ShipSource; of != "" {
		t.Errorf("it is promoted, and says that it lives from the archive of %s", of)
	}
	for key, want := range map[string]string{"k08": "its own", "k09": "k09", "k07": "changed"} {
		if got := z.get(key); got != want {
			t.Errorf("%s is %q, want %q", key, got, want)
		}
	}
}

// R10, R36: it pauses while its disk is nearly full, and exits if its log fails nevertheless.
func TestShippingStandbyWithFullDisk(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c, dir := newArchivingCluster(t, nil)
		a, disk, faults := c.nodes["a"], faultfs.NewDisk(), slowDisks{}
		a.mustSet("before")
		a.backup(t)
		dr := newShippingCluster(t, dir, func(o *Options) {
			o.Disk.Reserve = 8 << 20
			faults.install("z", o)
		})
		disk.SetCapacity(1 << 30)
		dr.disks["z"] = disk
		dr.start()
		z := dr.nodes["z"]
		z.mustHave("before")
		dr.fillDisk("z")
		a.mustSet("k")
		a.writeFor(300 * time.Millisecond)
		alarm := z.alarm(diskspace.Alarm)
		if z.get("k") != "" || !strings.Contains(alarm, "empty data directory") {
			t.Fatalf("z is at %v, with the alarm %q", z.logEnd(), alarm)
		}
		disk.SetCapacity(1 << 30)
		a.writeFor(300 * time.Millisecond)
		z.mustHave("k")

		dr.stop("z")
		for i := range 44 { // a backlog that the disk cannot take
			requireNoError(t, a.set(fmt.Sprint(i), incompressible(250_000, uint64(i))))
		}
		a.mustSet("last")
		a.waitArchived(t, a.logEnd().LSN)
		disk.SetCapacity(disk.Used() + 10<<20)
		dr.start()
		a.writeFor(time.Second)
		disk.SetCapacity(1 << 30)
		a.writeFor(time.Second)
		dr.nodes["z"].mustHave("last")

		faults.onSync("z", logFiles, faultfs.Fail(syscall.ENOSPC))
		a.mustSet("more")
		if err := mustReceive(t, dr.detach("z").ended, "the exit"); !errors.Is(err, wal.ErrFailed) {
			t.Errorf("z exits with %v", err)
		}
	})
}
