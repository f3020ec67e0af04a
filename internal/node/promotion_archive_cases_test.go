//go:build integration

package node

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"repld/internal/archive"
	"repld/internal/group/archiving"
	"repld/internal/operate/admin"
	"repld/test/support/bubble"
	"repld/wal"
)

var alone = admin.PromoteRequest{AllowDataLoss: true, Sync: new(0)}

// startWithArchive starts the nodes with private tokens, and promotes a.
func startWithArchive(t *testing.T, interval time.Duration, names ...string) (*cluster, *interceptedStore) {
	dir, _ := newDirStore(t)
	store := &interceptedStore{Store: dir}
	c := newCluster(t, min(1, len(names)-1), func(_ string, o *Options) {
		o.Archive.Store, o.Archive.Interval = store, interval
	}, names...)
	c.start()
	if len(names) > 1 {
		c.promote("a")
	}
	c.waitSettled("a")
	return c, store
}

// setArchived writes each key into a chunk of its own.
func (m *testNode) setArchived(keys ...string) {
	for _, key := range keys {
		m.mustSet(key)
		m.waitArchived(m.t, m.logEnd().LSN)
	}
}

// removeChunk deletes the archived chunks that begin with lsn.
func removeChunk(t *testing.T, store archive.Store, lsn wal.LSN) {
	removed := false
	requireNoError(t, store.List(t.Context(), "shop/default/log/", "", func(i archive.ObjectInfo) error {
		if !strings.HasPrefix(i.Key, fmt.Sprintf("shop/default/log/%020d", lsn)) {
			return nil
		}
		removed = true
		return store.Delete(t.Context(), i.Key)
	}))
	if !removed {
		t.Fatalf("no chunk begins with LSN %d", lsn)
	}
}

// R26: the archive shows that the active of a pair went on alone, which R5 cannot see.
func TestArchiveContradictsPromotionRule(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c, _ := startWithArchive(t, 20*time.Millisecond, "a", "b")
		c.stop("b")
		c.nodes["a"].mustPromote(alone)
		c.nodes["a"].setArchived("alone")
		end := c.nodes["a"].logEnd()
		c.stop("a")
		c.start("b")
		b := c.nodes["b"]
		if r, err := b.promote(admin.PromoteRequest{Sync: new(0)}); !refused(err) || len(r.Changes) > 0 {
			t.Fatalf("promotion without consent: %+v, %v", r, err)
		}
		if r := b.mustPromote(alone); r.LostFrom != end.LSN+1 {
			t.Errorf("the archive ends at %s; result %+v", end, r)
		}
		b.mustHave("alone")
	})
}

// R26: all nodes answer, but from older copies.
func TestArchiveIsAheadOfAllNodes(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c, _ := startWithArchive(t, 20*time.Millisecond, "a", "b")
		olderA, olderB := c.copyOfDisk("a"), c.copyOfDisk("b")
		c.nodes["a"].setArchived("later")
		c.stop("a")
		c.stop("b")
		c.disks["a"], c.disks["b"] = olderA, olderB
		c.start()
		b := c.nodes["b"]
		until(t, func() error {
			if plan := b.mustPromote(admin.PromoteRequest{Plan: true}); len(plan.Have) < 2 {
				return fmt.Errorf("%+v", plan)
			}
			return nil
		})
		b.mustPromote(admin.PromoteRequest{AllowDataLoss: true})
		b.mustHave("later")
	})
}

// R26: the records before a gap are taken, also if a newer epoch follows it.
func TestPromotionTakesArchiveUpToGap(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c, store := startWithArchive(t, 20*time.Millisecond, "a", "b", "c")
		c.stop("c")
		a := c.nodes["a"]
		a.setArchived("before", "missing")
		missing := a.logEnd().LSN
		a.setArchived("after")
		c.promote("b")
		c.nodes["b"].setArchived("next epoch")
		c.stop("a")
		c.stop("b")
		removeChunk(t, store, missing)
		c.start("c")
		if r := c.nodes["c"].mustPromote(alone); len(r.Notes) == 0 {
			t.Errorf("no note of the gap: %+v", r)
		}
		c.nodes["c"].mustHave("before")
	})
}

func TestPromotionNamesNewerBackup(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c, store := startWithArchive(t, 20*time.Millisecond, "a", "b", "c")
		a := c.nodes["a"]
		a.setArchived("first")
		c.waitSettled("a")
		c.stop("c")
		a.setArchived("in the backup")
		a.backup(t)
		a.waitArchived(t, a.logEnd().LSN)
		end := a.logEnd().LSN
		c.stop("a")
		c.stop("b")
		c.start("c")
		for lsn := c.nodes["c"].logEnd().LSN + 1; lsn <= end; lsn++ {
			removeChunk(t, store, lsn)
		}
		if r := c.nodes["c"].mustPromote(alone); !strings.Contains(fmt.Sprint(r.Notes), "it has a backup at LSN") {
			t.Errorf("%+v", r)
		}
	})
}

// R26: a log-shipping standby takes the records before a gap, however slowly they arrive.
func TestShippedPromotionWithSlowArchiveAndGap(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c, store := startWithArchive(t, 20*time.Millisecond, "a")
		a := c.nodes["a"]
		a.setArchived("first")
		dr := newCluster(t, 0, func(_ string, o *Options) {
			o.Cluster = "shop-dr"
			o.Ship.Store, o.Ship.Of, o.Ship.Every = store, "shop", time.Hour
		}, "z")
		dr.start()
		z := dr.nodes["z"]
		until(t, func() error {
			if z.logEnd() != a.logEnd() {
				return errors.New("not seeded")
			}
			return nil
		})
		bubble.Settle()
		a.setArchived("1", "2", "3", "4", "missing")
		removeChunk(t, store, a.logEnd().LSN)
		a.setArchived("after")
		c.stop("a")
		store.onChunk.Store(new(func() { time.Sleep(archiving.PromotionPatience / 2) }))
		_, err := admin.Promote.Run(t.Context(), z.api(), alone, nil)
		requireNoError(t, err)
		z.mustHave("4")
	})
}

func TestTargetTimeBeforeAppliedState(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := startThreeNodes(t, nil)
		target := time.Now()
		time.Sleep(time.Second) // simulated
		c.nodes["a"].mustSet("mistake")
		c.waitSettled("a")
		_, err := c.nodes["b"].promote(admin.PromoteRequest{ToTime: &target, AcceptCut: true})
		if err == nil || !strings.Contains(err.Error(), "already applied") {
			t.Errorf("got %v", err)
		}
	})
}

// A hold that has returned is never followed by the replay of a promotion.
func TestHoldDuringPromotion(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := startThreeNodes(t, laggedC)
		c.nodes["a"].mustSet("mistake")
		lagged := c.nodes["c"]
		held := errors.New("not tried")
		_, err := admin.Promote.Run(t.Context(), lagged.api(), admin.PromoteRequest{}, func(e admin.Event) {
			if strings.Contains(e.Message, "committing its first record") {
				held = lagged.group.Hold.Begin("test")
			}
		})
		if err != nil || !refused(held) || lagged.group.Self.IsOnHold() {
			t.Errorf("promotion: %v; hold: %v", err, held)
		}
	})
}

// A node that has missed an epoch can be rolled back to with consent.
func TestRollbackOnNodeOfOlderEpoch(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := startThreeNodes(t, laggedC)
		a := c.nodes["a"]
		a.mustSet("kept")
		a.del(t, "kept")
		end := a.logEnd()
		until(t, func() error {
			if got := c.nodes["c"].logEnd(); got != end {
				return fmt.Errorf("c is at %s", got)
			}
			return nil
		})
		c.stop("c")
		c.promote("b")
		c.nodes["b"].mustSet("later")
		c.stop("b") // so that c has no active to follow
		c.start("c")
		lagged, req := c.nodes["c"], admin.PromoteRequest{Before: "DEL kept", AcceptCut: true}
		expectRefusal(t, "common prefix", func() error {
			_, err := lagged.promote(req)
			return err
		})
		req.AllowDataLoss = true
		lagged.mustPromote(req)
		lagged.mustHave("kept")
	})
}

// R26: writes that the promotion cannot take from the archive also show that a node went on alone.
func TestUnreachableArchivedWritesNeedConsent(t *testing.T) {
	for _, evidence := range []string{"log after a gap", "backup"} {
		bubble.Run(t, evidence, func(t *testing.T) {
			c, store := startWithArchive(t, 20*time.Millisecond, "a", "b")
			a := c.nodes["a"]
			a.setArchived("first")
			c.waitSettled("a")
			shared := a.logEnd().LSN
			c.stop("b")
			a.mustPromote(alone)
			c.stop("a")
			c.start("a")
			a = c.nodes["a"]
			a.mustPromote(alone) // in an epoch above the one that b would choose
			a.setArchived("missing", "alone")
			abandoned := a.logEnd()
			if evidence == "backup" {
				a.backup(t)
			}
			c.stop("a")
			removeChunk(t, store, shared+1)
			if evidence == "backup" {
				requireNoError(t, store.List(t.Context(), "shop/default/log/", "", func(i archive.ObjectInfo) error {
					return store.Delete(t.Context(), i.Key)
				}))
			}
			c.start("b")
			b := c.nodes["b"]
			if r, err := b.promote(admin.PromoteRequest{Sync: new(0)}); !refused(err) || len(r.Changes) > 0 {
				t.Fatalf("promotion without consent: %+v, %v", r, err)
			}
			if r := b.mustPromote(alone); r.LostFrom != shared+1 || r.LostTo != abandoned.LSN || r.Epoch <= abandoned.Epoch {
				t.Errorf("the logs part after LSN %d, and the other ends at %v; result %+v", shared, abandoned, r)
			}
		})
	}
}

// A node whose log ends before the target time does not discard what a peer has from before it.
func TestTargetTimeBeyondStalledLog(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := startThreeNodes(t, laggedC)
		c.stop("c")
		c.nodes["a"].mustSet("good")
		target := time.Now()
		c.stop("a") // so that c has no active to follow
		c.start("c")
		lagged := c.nodes["c"]
		expectRefusal(t, fmt.Sprintf("--to-lsn %d", lagged.logEnd().LSN), func() error {
			_, err := lagged.promote(admin.PromoteRequest{ToTime: &target, AcceptCut: true})
			return err
		})
	})
}

// R9: the archived records after a target are quarantined, wherever the target was found.
func TestRollbackQuarantinesArchivedRecords(t *testing.T) {
	for _, req := range []admin.PromoteRequest{{Before: "SET own"}, {Before: "SET archived"}} {
		bubble.Run(t, req.Before, func(t *testing.T) {
			dir, _ := newDirStore(t)
			c := startThreeNodes(t, func(name string, o *Options) {
				o.Archive.Store, o.Archive.Interval = dir, 20*time.Millisecond
				laggedC(name, o)
			})
			a := c.nodes["a"]
			a.setArchived("kept", "own")
			until(t, func() error {
				if got := c.nodes["c"].logEnd(); got != a.logEnd() {
					return fmt.Errorf("c is at %s", got)
				}
				return nil
			})
			c.stop("c")
			a.setArchived("archived", "good")
			end := a.logEnd()
			c.stop("a")
			c.stop("b")
			c.start("c")
			lagged := c.nodes["c"]
			req.AcceptCut, req.AllowDataLoss, req.Sync = true, true, new(0)
			r := lagged.mustPromote(req)
			saved, err := wal.ListDiverged(lagged.o.FS, lagged.group.Path("diverged"))
			if err != nil || len(saved) != 1 || saved[0].To != end || r.ArchivedTo != 0 {
				t.Errorf("the archive ends at %s; quarantined: %+v, %v; result %+v", end, saved, err, r)
			}
			lagged.mustHave("kept")
		})
	}
}
