//go:build integration

package node

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/failover"
	"repld/internal/group/standbylease/rule"
	"repld/internal/operate/admin"
	"repld/internal/operate/doctor"
	"repld/internal/operate/settings"
	"repld/internal/restore/builder"
	"repld/replicate"
	"repld/test/support/bubble"
	"repld/wal"
)

// What has expired on the active is gone on the standby, also after a step of the clocks (R19).
func TestStandbyFollowsExpiry(t *testing.T) { bubble.Test(t, testStandbyFollowsExpiry) }
func testStandbyFollowsExpiry(t *testing.T) {
	c := startLeaseCluster(t, nil)
	c.expectLocal("GET k", "$-1")
	for _, x := range []struct {
		write, read string
		step        time.Duration
	}{
		{"SET k v PX 2013", "GET k", 0},
		{"HSETEX h PX 2013 FIELDS 1 f v", "HGET h f", 0},
		{"SET k v EX 600", "GET k", time.Hour},
	} {
		c.active.do(x.write)
		c.expectLocal(x.read, "v")
		if x.step != 0 {
			c.nodes["b"].group.Voter.Clocks.SetSkew(x.step)
			time.Sleep(213 * time.Millisecond) // the active's step then has a majority at once
			c.nodes["a"].group.Voter.Clocks.SetSkew(x.step)
			// Until the leases have ended, the background job ignores the step too.
			c.active.expect("SET lock v EX 30", "+OK")
			time.Sleep(250 * time.Millisecond)
			c.active.expect("MGET k lock", "v v")
		}
		for c.active.do(x.read) == "v" {
			time.Sleep(3 * time.Millisecond)
		}
		c.standby.expect(x.read, "$-1")
	}
}

// Whichever way the others go on without a standby, its lease has ended by their first write.
func TestCutOffStandbyStopsInTime(t *testing.T) {
	promote := func(c *leaseCluster, name string) string {
		_, err := c.nodes[name].promote(admin.PromoteRequest{Sync: new(0)})
		requireNoError(c.t, err)
		return name
	}
	demote := func(c *leaseCluster) {
		requireNoError(c.t, c.nodes["a"].group.Runner.Demote(c.t.Context(), "test"))
	}
	for name, x := range map[string]struct {
		onlyB bool                         // c is no member of the sync set, and lacks the setting
		goOn  func(c *leaseCluster) string // returns the active
	}{
		"smaller k": {true, func(c *leaseCluster) string { return promote(c, "a") }},
		"third node": {true, func(c *leaseCluster) string {
			demote(c)
			return promote(c, "c")
		}},
		"other member": {false, func(c *leaseCluster) string {
			c.network.isolate("a", "c")
			return promote(c, "c")
		}},
	} {
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				c := startLeaseCluster(t, func(name string, o *Options) {
					withLongLease(name, o)
					if x.onlyB {
						o.Sync.K, o.Sync.Members = 1, []string{"a", "b"}
						o.StandbyLease = name != "c"
					}
				}, "c")
				c.nodes["b"].awaitLeaseState(admin.StandbyLeaseValid)
				c.network.isolate("b", "a", "c")
				c.nodes[x.goOn(c)].mustSet("k")
				if c.nodes["b"].standbyLease().State == admin.StandbyLeaseValid {
					t.Error("the standby still answers reads")
				}
			})
		})
	}
}

// R6: a change of the sync set that waits for a lease fails when its epoch ends.
func TestWaitingChangeEndsWithEpoch(t *testing.T) {
	for name, promoteAgain := range map[string]bool{"demoted": false, "promoted again": true} {
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				c := startLeaseCluster(t, withLongLease)
				a, b := c.nodes["a"], c.nodes["b"]
				b.awaitLeaseState(admin.StandbyLeaseValid)
				c.network.isolate("b", "a")
				changed := make(chan error, 1)
				go func() {
					_, err := a.promote(admin.PromoteRequest{Sync: new(0)})
					changed <- err
				}()
				until(t, func() error {
					var pending *wal.SyncSet
					a.group.Commit.InspectRule(func(r *replicate.CommitRule) { _, pending = r.Rule() })
					if pending == nil {
						return errors.New("the change has not begun")
					}
					return nil
				})
				requireNoError(t, a.group.Runner.Demote(t.Context(), "test"))
				c.network.heal()
				if promoteAgain {
					c.promote("a")
				}
				if err := <-changed; fmt.Sprint(err) != failover.ErrNotActive.Error() {
					t.Errorf("the change returned %v", err)
				}
				token, err := a.group.Token.Load(t.Context())
				requireNoError(t, err)
				onA, onB := a.group.Fence.State().Sync(), b.group.Fence.State().Sync()
				if token.Sync.K != 1 || onA.K != 1 || onB.K != 1 {
					t.Errorf("want k = 1; token: %s, a: %s, b: %s", token.Sync, onA, onB)
				}
			})
		})
	}
}

// R31: a restored copy knows no lease of the history that it replaces, so it waits for one period.
// Here the restore has reached neither the active nor the standby.
func TestRestoredCopyAwaitsLease(t *testing.T) { bubble.Test(t, testRestoredCopyAwaitsLease) }
func testRestoredCopyAwaitsLease(t *testing.T) {
	archiveDir := t.TempDir()
	c := startLeaseCluster(t, func(name string, o *Options) {
		withLongLease(name, o)
		o.Archive.URL = "file://" + archiveDir
	})
	c.active.expect("SET k good", "+OK")
	target := builder.Options{
		ToLSN: c.nodes["a"].backup(t).Position.LSN, Archive: c.openArchive(t, archiveDir, ""),
		Of: "shop", Cluster: "shop", InPlace: true, Node: "r", Dir: t.TempDir(),
	}
	c.active.expect("SET k replaced", "+OK")
	_, err := builder.Run(t.Context(), target)
	requireNoError(t, err)
	c.expectLocal("GET k", "replaced")
	c.network.isolate("b", "a")
	c.expectLocal("GET k", "replaced")

	began := time.Now()
	restored := newCluster(t, 0, func(name string, o *Options) {
		withLongLease(name, o)
		o.StandbyLease = true
		o.FS = vfs.Default
		o.Dir = target.Dir
	}, target.Node)
	restored.start()
	restored.nodes[target.Node].mustSet("k")
	if took := time.Since(began); took > longLease+time.Second {
		t.Errorf("the first write took %s", took)
	}
	c.standby.expect("GET k", "-")
}

// A surrender or a confirmed death spares the wait for a lease.
func TestStandbyLeaseAddsNoPause(t *testing.T) { bubble.Test(t, testStandbyLeaseAddsNoPause) }
func testStandbyLeaseAddsNoPause(t *testing.T) {
	c := startLeaseCluster(t, func(_ string, o *Options) {
		o.Sync.Policy = settings.PolicyShrink
		o.ShrinkOnLoss = true
	}, "c")
	quickly := func(what string, do func()) {
		began := time.Now()
		do()
		c.standby.expect("SET k v", "+OK")
		if took := time.Since(began); took > 200*time.Millisecond {
			t.Errorf("writes paused for %s after %s", took, what)
		}
	}
	c.expectLocal("GET k", "$-1")
	quickly("a switchover", func() {
		_, err := c.nodes["a"].group.Handover.Run(t.Context(), "b", "test", nil)
		requireNoError(t, err)
	})
	c.nodes["a"].expectLocal(c.active, "GET k", "v")
	quickly("the standby's exit", func() { c.stop("a") })
}

// Without a lease all reads are forwarded, doctor says why, and its remedy works.
func TestDoctorExplainsMissingLease(t *testing.T) {
	for reason, cause := range map[rule.Reason]func(name string, o *Options){
		rule.ActiveOff:       func(name string, o *Options) { o.StandbyLease = name != "a" },
		rule.NotCovered:      func(name string, o *Options) { o.StandbyLease = name != "c" },
		rule.NotRequired:     func(_ string, o *Options) { o.Sync.K = 1 },
		rule.NotLinearizable: func(_ string, o *Options) { o.Reads = settings.ReadsLocal },
		rule.EvictsByRecency: func(_ string, o *Options) {
			o.Limits.Size = 1 << 20
			o.Evict.Policy = "allkeys-lru"
		},
	} {
		t.Run(string(reason), func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				fixed := false
				c := startLeaseCluster(t, func(name string, o *Options) {
					if !fixed {
						cause(name, o)
					}
				}, "c")
				c.nodes["b"].awaitLeaseState(reason)
				c.expectForwarded("GET k", "$-1")
				findings := doctor.Diagnose(c.nodes["a"].group.ClusterStatus(t.Context(), false), nil)
				if !slices.ContainsFunc(findings, func(f admin.Finding) bool {
					return f.Node == "b" && f.Subject == "standby-lease" && f.Fix != ""
				}) {
					t.Errorf("doctor finds only %v", findings)
				}
				fixed = true
				for _, name := range []string{"c", "b", "a"} {
					c.stop(name)
				}
				c.start()
				c.promote("a")
				c.nodes["b"].awaitLeaseState(admin.StandbyLeaseValid)
			})
		})
	}
}

// R28: the seal of a reshard ends local reads, even on a standby that does not apply it.
func TestSealEndsLocalReads(t *testing.T) { bubble.Test(t, testSealEndsLocalReads) }
func testSealEndsLocalReads(t *testing.T) {
	stall := stallAt(t, "coordinator/decide/before")
	p := startReshard(t, 0, 0, stall.tune, func(_ string, o *Options) {
		o.StandbyLease = true
		o.Sync.K = len(o.Peers)
	})
	old := p.old[0]
	standby := old.nodes[old.others(old.active().o.Name)[0]]
	client := standby.connect()
	client.expect("SET k 1", "+OK")
	p.copy()
	standby.expectLocal(client, "GET k", "1")
	standby.group.Store.Applier.SetPaused(true)
	p.cutOverUntil(stall)
	client.expect("GET k", "-TRYAGAIN this group is sealed")
	standby.awaitLeaseState(rule.Closed)
	stall.end()
}
