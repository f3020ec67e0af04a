//go:build integration

package node

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/internal/group"
	"repld/internal/operate/admin"
	"repld/internal/operate/settings"
	"repld/test/support/bubble"
	"repld/test/support/faultfs"
)

// R11: a standby that is given the log piece by piece refuses reads until it has every key.
func TestIncompleteCopyAnswersNoRead(t *testing.T) {
	for _, way := range []string{"lagged", "restarted"} {
		bubble.Run(t, way, func(t *testing.T) {
			disks := slowDisks{}
			c := startThreeNodes(t, func(name string, o *Options) {
				disks.install(name, o)
				if name == "c" && way == "lagged" {
					o.Mode, o.ApplyDelay = settings.ModeLagged, 2*time.Second
				}
			})
			a := c.nodes["a"]
			c.stop("c")
			for i := range 48 { // more than a standby appends at once
				requireNoError(t, a.set(fmt.Sprint(i), incompressible(250_000, uint64(i))))
			}
			a.mustSet("last")
			a.writeFor(3 * time.Second)
			c.disks["c"] = vfs.NewMem()
			c.start("c")
			disks.onSync("c", logFiles, faultfs.Slow(20*time.Millisecond))
			partial := false
			until(t, func() error {
				g := c.nodes["c"].group
				backend := group.NewBackend(g)
				announced := backend.Status().ReadsAllowed
				value, err := c.nodes["c"].view("last")
				if err == nil {
					if value != "last" {
						t.Fatalf("c answers %q at %v", value, g.State.Applied())
					}
					return nil
				}
				if !strings.Contains(err.Error(), "LOADING") || announced {
					t.Fatalf("announced %t, with the error %v", announced, err)
				}
				if !partial && g.State.Applied().LSN > 0 {
					partial = true
					if way == "restarted" {
						c.stop("c")
						c.start("c")
					}
				}
				return errors.New("c does not answer")
			})
			if !partial {
				t.Error("c never had a part of the data")
			}
			c.stop("b")
			c.stop("a")
			c.stop("c")
			c.start("c")
			until(t, func() error { // a complete copy needs no active
				_, err := c.nodes["c"].view("last")
				return err
			})
		})
	}
}

// A node becomes a data voter before it writes the first record of a new group. If a crash loses
// that record, its copy must still count as complete once it has followed another active.
func TestBlankVoterAnswersReadsAfterCatchingUp(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := newCluster(t, 1, nil, "a", "b", "c")
		crashed := c.open("c")
		requireNoError(t, errors.Join(crashed.group.Fence.SetVoter(true), crashed.Close()))
		c.start()
		c.promote("a")
		c.nodes["a"].mustSet("k")
		c.waitSettled("a")
		if got := c.nodes["c"].get("k"); got != "k" {
			t.Errorf("c answers %q", got)
		}
	})
}

// R11: a hold neither completes a state nor, with a log that does not count, hides a whole one.
func TestHeldCopyAnswersReadsOnlyIfComplete(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c, _ := newArchivingCluster(t, nil)
		c.nodes["a"].mustSet("k", "later")
		c.waitSettled("a")
		requireNoError(t, c.nodes["c"].group.Hold.Begin("test"))
		c.stop("c")
		requireNoError(t, c.disks["c"].RemoveAll("data/groups/default/state"))
		c.start("c")
		held := c.nodes["c"]
		held.mustBeLoading()
		_, err := held.group.Archiver.Backup(t.Context(), admin.BackupRequest{}, ignore)
		if !refused(err) {
			t.Errorf("a backup of the empty state: %v", err)
		}
		requireNoError(t, held.group.Hold.Release())
		held.mustHave("k")

		requireNoError(t, held.group.Hold.Begin("test"))
		c.nodes["a"].writeFor(time.Second)
		c.stop("b")
		c.stop("a")
		requireNoError(t, held.group.Self.SetDataVoter(false))
		c.stop("c")
		c.start("c")
		c.nodes["c"].mustHave("k")
	})
}

// R11: a base backup is not a copy of the data while the archive has log after it.
func TestShippedCopyAnswersNoReadBeforeItsLog(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c, dir := newArchivingCluster(t, nil)
		a := c.nodes["a"]
		a.backup(t)
		requireNoError(t, a.set("large", incompressible(200_000, 1)))
		a.mustSet("k")
		a.waitArchived(t, a.logEnd().LSN)
		dr := newShippingCluster(t, dir, func(o *Options) { o.Ship.Rate = 64 << 10 })
		for range 2 {
			dr.start()
			until(t, func() error {
				if dr.nodes["z"].group.State.Applied().LSN == 0 {
					return errors.New("z has no state")
				}
				return nil
			})
			dr.nodes["z"].mustBeLoading()
			dr.stop("z")
		}
		dr.start()
		dr.nodes["z"].mustHave("k")
	})
}
