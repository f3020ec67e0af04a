package node

import (
	"context"
	"errors"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/failover"
	"repld/internal/group/refusal"
	"repld/internal/operate/admin"
	"repld/test/support/bubble"
)

// Writes block on the dead standby of a pair. An operator lowers k on the current active, and the
// sync set grows back when the standby returns. If the standby cannot learn of the change, it
// requires consent to data loss, because the standby could be promoted without a warning (R6).
func TestLowerSyncOnActive(t *testing.T) {
	for name, shared := range map[string]bool{"token that all nodes see": true, "token on each node": false} {
		bubble.Run(t, name, func(t *testing.T) {
			var token failover.Store
			if shared {
				fs := vfs.NewMem()
				if err := fs.MkdirAll("token", 0o700); err != nil {
					t.Fatal(err)
				}
				store, err := failover.OpenFileStore(failover.FileStoreOptions{FS: fs, Dir: "token", Shared: true})
				if err != nil {
					t.Fatal(err)
				}
				t.Cleanup(func() { _ = store.Close() }) // after the nodes, which use it
				token = store
			}
			c := newCluster(t, 1, func(_ string, o *Options) { o.Token, o.Limits.CommitTimeout = token, 2*time.Second }, "a", "b")
			c.start()
			c.promote("a")
			c.waitSettled("a")
			c.stop("b")
			a, none := c.nodes["a"], 0
			waits := make(chan error, 1)
			go func() { waits <- a.set("waits", "waits") }()
			until(t, func() error {
				if a.group.Commit.LSN() == a.logEnd().LSN {
					return errors.New("nothing waits yet")
				}
				if s := a.nodeStatus().Standbys; len(s) != 1 || s[0].InSync {
					return errors.New("a has not noticed that b is gone")
				}
				return nil
			})

			r, err := a.promote(admin.PromoteRequest{Sync: &none, Plan: true})
			if err != nil || r.Allowed != shared || a.currentSyncSet().K != 1 {
				t.Fatalf("the plan: %+v, %v, in force %s", r, err, a.currentSyncSet())
			}
			if !shared {
				if _, err := a.promote(admin.PromoteRequest{Sync: &none}); err == nil || !strings.Contains(err.Error(), "cannot be sent to b") || !strings.Contains(err.Error(), "--allow-data-loss") {
					t.Fatalf("without consent: %v", err)
				}
			}
			r, err = a.promote(admin.PromoteRequest{Sync: &none, AllowDataLoss: !shared})
			if err != nil || !r.Already || r.PreviousSync == nil || r.PreviousSync.K != 1 || r.Sync.K != 0 {
				t.Fatalf("%+v, %v", r, err)
			}
			if err := mustReceive(t, waits, "the end of the write that waited"); err != nil {
				t.Fatal(err)
			}
			a.mustSet("alone")
			if r, err := a.promote(admin.PromoteRequest{Sync: &none, AllowDataLoss: !shared}); err != nil || r.PreviousSync != nil {
				t.Fatalf("once more: %+v, %v", r, err)
			}
			c.start("b")
			c.waitSyncRestored("a", 1)
			a.mustSet("together")
		})
	}
}

// A lower k that would not last is refused, and both remedies work.
func TestLowerSyncIsRefusedWhileStandbyIsReady(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		folder, configured := vfs.NewMem(), 1
		c := runningPair(t, func(name string, o *Options) {
			tokenFolder(t, &folder)(name, o)
			o.Sync.K = configured
		})
		a := c.nodes["a"]
		plan, err := a.promote(admin.PromoteRequest{Sync: new(0), Plan: true})
		if err != nil || plan.Allowed || plan.Refusals[0].Reason != string(refusal.ReasonStandbysReady) {
			t.Fatalf("the plan: %+v, %v", plan, err)
		}
		for _, consent := range []bool{false, true} {
			_, err := a.promote(admin.PromoteRequest{Sync: new(0), AllowDataLoss: consent})
			if !refused(err) || !strings.Contains(err.Error(), "caught up (b)") || a.currentSyncSet().K != 1 {
				t.Fatalf("consent %t: %v, in force %s", consent, err, a.currentSyncSet())
			}
		}

		c.stop("b")
		_, err = a.promote(admin.PromoteRequest{Sync: new(0)})
		requireNoError(t, err)
		a.mustSet("alone")

		configured = 0
		c.start("b")
		c.stop("a")
		c.start("a")
		c.promote("a")
		c.waitSettled("a")
		c.waitSyncRestored("a", 0)
	})
}

// Each standby answers in time, although two answers in turn would be too late.
func TestLowerSyncIsRefusedWithDistantStandbys(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		const roundTrip = 300 * time.Millisecond
		var c *cluster
		var distant atomic.Bool
		c = newCluster(t, 2, func(name string, o *Options) {
			useDefaultHeartbeats(o)
			o.Dial = func(ctx context.Context, to string) (net.Conn, error) {
				return c.network.dial(ctx, name, to, func(size int) time.Duration {
					if distant.Load() {
						return roundTrip / 2
					}
					return lanDelay(size)
				})
			}
		}, "a", "b", "c")
		c.start()
		c.promote("a")
		c.waitSettled("a")
		distant.Store(true)
		_, err := c.nodes["a"].promote(admin.PromoteRequest{Sync: new(1)})
		if !refused(err) || !strings.Contains(err.Error(), "caught up (b, c)") {
			t.Fatalf("got %v", err)
		}
	})
}

func TestHigherSyncSaysHowLongItLasts(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := newCluster(t, 1, nil, "a", "b", "c")
		c.start()
		c.promote("a")
		c.waitSettled("a")
		for _, k := range []int{2, 1} {
			r, err := c.nodes["a"].promote(admin.PromoteRequest{Sync: &k})
			requireNoError(t, err)
			if noted := strings.Contains(strings.Join(r.Notes, ""), "set sync.k"); noted != (k == 2) {
				t.Errorf("sync %d: %q", k, r.Notes)
			}
			c.waitSyncRestored("a", k)
		}
	})
}
