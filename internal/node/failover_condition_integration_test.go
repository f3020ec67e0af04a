//go:build integration

package node

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/internal/group/syncset"
	"repld/internal/group/verify"
	"repld/internal/operate/admin"
	"repld/internal/operate/settings"
	"repld/test/support/bubble"
)

// R30: the node that was stopped first has every write, and needs only the witness.
func TestIdleShutdownKeepsSyncSet(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c, _ := startShrinkingPair(t, nil)
		c.stop("a")
		time.Sleep(time.Second)
		if why := c.nodes["b"].nodeStatus().NotServing; why != "" {
			t.Errorf("the idle active reports: %s", why)
		}
		c.stop("b")
		c.start("a")
		c.expectServing("a")
	})
}

func TestReadEndsDeferredShrink(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c, _ := startShrinkingPair(t, nil)
		a := c.nodes["a"]
		c.stop("b")
		time.Sleep(time.Second)
		began := time.Now()
		if _, err := a.view("before"); err != nil || time.Since(began) > 100*time.Millisecond {
			t.Errorf("the read took %v: %v", time.Since(began), err)
		}
		c.start("b")
		c.waitSyncRestored("a", 1)
		bubble.Settle()
		if alarm := a.alarm(syncset.AlarmDegraded); alarm != "" {
			t.Errorf("beside a whole sync set: %s", alarm)
		}
	})
}

// In maintenance, the witness may be the next to stop.
func TestShrinkIsNotDeferredInMaintenance(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c, stopWitness := startShrinkingPair(t, nil)
		requireNoError(t, c.nodes["a"].group.Maintenance.SetByOperator(true, "test"))
		time.Sleep(2 * time.Second)
		c.stop("b")
		time.Sleep(time.Second)
		stopWitness()
		c.expectServing("a")
	})
}

func TestShutdownKeepsLaggedBacklog(t *testing.T) {
	for _, wayOut := range []string{"restart", "promote", "setting"} {
		bubble.Run(t, wayOut, func(t *testing.T) {
			c, _ := startShrinkingPair(t, func(name string, o *Options) {
				o.Failover.LaggedOnShutdown = wayOut == "setting"
				if name == "b" {
					o.Mode, o.ApplyDelay = settings.ModeLagged, 4*time.Second
				}
			})
			b := c.nodes["b"]
			c.nodes["a"].mustSet("mistake")
			applied := b.applied()
			c.stop("a")
			time.Sleep(2 * time.Second)
			if kept := b.applied() == applied; kept == (wayOut == "setting") {
				t.Fatalf("the backlog was kept: %t", kept)
			}
			active := "b"
			switch wayOut {
			case "restart":
				active = "a"
				c.start("a")
			case "promote":
				_, err := b.promote(admin.PromoteRequest{Sync: new(0)})
				requireNoError(t, err)
			}
			c.expectServing(active)
		})
	}
}

func TestShutdownTriesNextTarget(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c, _ := newAutoCluster(t, nil)
		c.start()
		c.makeActive("a")
		requireNoError(t, c.nodes["b"].group.Hold.Begin("test")) // no heartbeat has reported it yet
		c.nodes["a"].group.SwitchoverOnShutdown(time.Second)
		if !c.nodes["c"].active() {
			t.Fatal(c)
		}
		// An active that could not switch over delays no election while it waits for its clients.
		requireNoError(t, c.nodes["b"].group.Hold.Release())
		epoch := c.nodes["c"].epoch()
		c.nodes["c"].group.MarkStopping()
		c.expectServing(c.waitElected(epoch, "c"))
	})
}

// R30: a witness that has lost its vote does not block the promotion of the last survivor.
func TestSurvivorBesideEmptyWitness(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c, stopWitness := startShrinkingPair(t, nil)
		stopWitness()
		c.stop("b")
		c.stop("a")
		c.witness(vfs.NewMem())
		c.start("a")
		time.Sleep(2 * time.Second)
		if _, err := c.nodes["a"].promote(admin.PromoteRequest{Sync: new(0)}); !refused(err) {
			t.Fatalf("without consent: %v", err)
		}
		_, err := c.nodes["a"].promote(admin.PromoteRequest{Sync: new(0), AllowDataLoss: true})
		requireNoError(t, err)
		c.expectServing("a")
	})
}

func TestWrongCopyDoesNotLead(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c, _ := newAutoCluster(t, nil)
		c.start()
		c.makeActive("a")
		c.nodes["a"].mustSet("other")
		c.waitSettled("a")
		c.stop("b")
		c.tamperRow("b", "\x01other", "\x00\x00planted")
		c.start("b")
		c.nodes["a"].mustSet("restarted")
		c.waitSettled("a")
		_, err := c.nodes["a"].group.Handover.Run(t.Context(), "b", "", nil)
		requireNoError(t, err)

		epoch := c.nodes["b"].epoch()
		v, err := c.nodes["b"].verify(t, admin.VerifyRequest{RepairFrom: "b"})
		if !refused(err) || !strings.Contains(err.Error(), "--against-majority") {
			t.Fatalf("a repair against the majority: %+v, %v", v, err)
		}
		active := c.nodes[c.waitElected(epoch, "b")]

		c.stop("b")
		c.start("b")
		active.mustSet("restarted")
		c.waitSettled(active.o.Name)
		b := c.nodes["b"]
		_, promoteErr := b.promote(admin.PromoteRequest{})
		_, switchErr := active.group.Handover.Run(t.Context(), "b", "", nil)
		_, backupErr := b.group.Archiver.Backup(t.Context(), admin.BackupRequest{}, ignore)
		for _, said := range []any{promoteErr, switchErr, backupErr, b.alarm(verify.AlarmDiffers)} {
			if !strings.Contains(fmt.Sprint(said), "wrong") {
				t.Errorf("after a restart: %v", said)
			}
		}

		overrule := admin.VerifyRequest{RepairFrom: "b", AgainstMajority: true}
		if _, err := b.verify(t, overrule); !refused(err) {
			t.Fatalf("a repair of the active: %v", err)
		}
		c.expectServing("b")
		c.waitSettled("b")
		v, err = b.verify(t, overrule)
		requireNoError(t, err)
		if !v.OK || !slices.Equal(v.Repaired, []string{"a", "c"}) || c.nodes["a"].group.State.Wrong() || b.group.State.Wrong() {
			t.Errorf("with consent: %+v", v)
		}
	})
}

func TestWrongMarkFollowsSnapshot(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := newCluster(t, 1, nil, "a", "b")
		c.start()
		c.promote("a")
		a, b := c.nodes["a"], c.nodes["b"]
		a.mustSet("before")
		c.waitSettled("a")
		for _, wrong := range []bool{false, true, false} { // each round leaves a cached snapshot
			requireNoError(t, a.group.State.SetWrong(wrong))
			b.reseed(t, admin.ReseedRequest{})
			c.waitSettled("a")
			if wrong && b.alarm(verify.AlarmDiffers) == "" {
				t.Error("the copy of a wrong state raises no alarm")
			}
			c.stop("b")
			c.start("b")
			b = c.nodes["b"]
			if got := b.group.State.Wrong(); got != wrong {
				t.Errorf("the source is marked: %t, its copy: %t", wrong, got)
			}
			a.mustSet("reconnected")
			c.waitSettled("a")
		}
	})
}

// R18: the target starts its epoch with the configured k, although an operator has lowered it.
func TestSwitchoverPlanAppliesPromotionRule(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := newCluster(t, 2, func(_ string, o *Options) { onRaft(o) }, "a", "b", "c")
		c.start()
		c.promote("a")
		c.waitSettled("a")
		a := c.nodes["a"]
		switchover := func(plan bool) error {
			req := admin.SwitchoverRequest{To: "b", Plan: plan}
			_, err := admin.Switchover.Run(t.Context(), a.api(), req, ignore)
			return err
		}
		c.stop("c")
		a.mustPromote(admin.PromoteRequest{Sync: new(1)})
		for _, plan := range []bool{true, false} {
			err := switchover(plan)
			if err == nil || !strings.Contains(err.Error(), "bring a standby back") {
				t.Fatalf("plan %t: %v", plan, err)
			}
		}
		c.start("c")
		c.waitSettled("a")
		until(t, func() error {
			if !c.nodes["b"].mesh.Connected("c") {
				return errors.New("b has no session with c") // a plan sees only those of a
			}
			return switchover(true)
		})
		requireNoError(t, switchover(false))
	})
}
