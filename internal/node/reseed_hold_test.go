//go:build integration

package node

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"repld/internal/group/store"
	"repld/internal/operate/admin"
	"repld/internal/operate/settings"
	"repld/snapshot"
	"repld/test/support/bubble"
)

// R23: an operator reseeds the lagged standby by mistake, interrupts the command and holds the
// node. The snapshot in transfer does not replace the held state.
func TestHoldCancelsReseed(t *testing.T) { bubble.Test(t, testHoldCancelsReseed) }
func testHoldCancelsReseed(t *testing.T) {
	c := startThreeNodes(t, func(name string, o *Options) {
		if name == "c" {
			o.Mode, o.ApplyDelay = settings.ModeLagged, time.Hour
		}
	})
	a, lagged := c.nodes["a"], c.nodes["c"]
	a.fill(1 << 20)
	c.waitSettled("a")
	a.group.Sender.SetBulkRate(128 << 10)
	ctx, interrupt := context.WithCancel(t.Context())
	defer interrupt()
	result := make(chan error, 1)
	go func() {
		_, err := admin.Reseed.Run(ctx, lagged.api(), admin.ReseedRequest{}, ignore)
		result <- err
	}()
	until(t, func() error {
		if lagged.group.Receiver.Status().Seeding == nil {
			return errors.New("the transfer has not begun")
		}
		return nil
	})
	interrupt()
	if err := mustReceive(t, result, "the end of the command"); err == nil {
		t.Fatal("the reseed ended before it was interrupted")
	}
	held, err := admin.HoldReplay.Run(t.Context(), lagged.api(), admin.HoldReplayRequest{}, ignore)
	requireNoError(t, err)

	a.mustSet("after")
	c.waitSettled("a")
	if got := lagged.applied(); got != held.Applied {
		t.Errorf("the state was held at %s, and is at %s", held.Applied, got)
	}
}

// A held standby keeps its state although the active can offer it only a snapshot, also across a
// restart and against a repair. After the release it catches up.
func TestHoldOutlastsTrimmedLog(t *testing.T) { bubble.Test(t, testHoldOutlastsTrimmedLog) }
func testHoldOutlastsTrimmedLog(t *testing.T) {
	c := startThreeNodes(t, withSmallLog(256<<10))
	a := c.nodes["a"]
	a.mustSet("user")
	c.waitSettled("a")
	requireNoError(t, c.nodes["c"].group.Hold.Begin("test"))
	a.del(t, "user")
	c.waitSettled("a")
	c.stop("c")
	a.writeUntilTrimmed(a.logEnd().LSN + 1)
	for range 2 {
		c.stop("c")
		c.start("c")
		until(t, func() error {
			if text := c.nodes["c"].alarm("held"); !strings.Contains(text, "only a snapshot") {
				return fmt.Errorf("alarm %q: %s", text, c)
			}
			return nil
		})
		c.nodes["c"].mustHave("user")
	}
	held := c.nodes["c"]
	if err := held.group.Replacer.ReplaceState(t.Context(), "test", "a"); !refused(err) {
		t.Errorf("repair of a held node: %v", err)
	}
	held.mustHave("user")
	requireNoError(t, held.group.Hold.Release())
	c.waitSettled("a")
	a.expectReplicasEqual(t)
}

// The store refuses each kind of replacement, whichever checks its callers have made, and leaves no
// snapshot for the next start to install.
func TestStoreKeepsHeldState(t *testing.T) { bubble.Test(t, testStoreKeepsHeldState) }
func testStoreKeepsHeldState(t *testing.T) {
	c := startThreeNodes(t, nil)
	before := c.nodes["c"].applied()
	c.nodes["a"].mustSet("user")
	c.waitSettled("a")
	requireNoError(t, c.nodes["c"].group.Hold.Begin("test"))
	s, disk := c.nodes["c"].group.Store, c.disks["c"]
	staged := s.Path("state.new")
	requireNoError(t, disk.MkdirAll(staged, 0o700))
	_, rewind := s.Rewind(before)
	for name, err := range map[string]error{
		"rewind":     rewind,
		"install":    s.InstallSnapshot(snapshot.Manifest{}, staged, 0),
		"swap":       s.SwapState(s.Path(store.SeedStagingDir), func() error { return nil }),
		"quarantine": s.QuarantineState(errors.New("test")),
	} {
		if !errors.Is(err, store.ErrHeld) {
			t.Errorf("%s: %v", name, err)
		}
	}
	if _, err := disk.Stat(staged); err == nil {
		t.Error("the refused snapshot is still staged")
	}
	c.nodes["c"].mustHave("user")
}

// The state has no log of its own, and a held node does not replay, so the hold must flush it.
func TestHoldSurvivesCrash(t *testing.T) { bubble.Test(t, testHoldSurvivesCrash) }
func testHoldSurvivesCrash(t *testing.T) {
	c := startThreeNodes(t, nil)
	c.nodes["a"].mustSet("applied")
	c.waitSettled("a")
	requireNoError(t, c.nodes["c"].group.Hold.Begin("test"))
	held, crashed := c.nodes["c"].group.State.Applied(), c.copyOfDisk("c")
	c.stop("c")
	c.disks["c"] = crashed
	c.start("c")
	if got := c.nodes["c"].group.State.Applied(); got != held || held.LSN == 0 {
		t.Errorf("c was held at %s, and is at %s", held, got)
	}
}
