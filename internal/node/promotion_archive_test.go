package node

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/internal/archive"
	"repld/internal/operate/admin"
	"repld/test/support/bubble"
	"repld/wal"
)

// interceptedStore is an archive whose listings can be made to hang, and that reports downloads of
// the log.
type interceptedStore struct {
	archive.Store
	hangs   atomic.Bool
	onChunk atomic.Pointer[func()]
}

func (s *interceptedStore) Get(ctx context.Context, key string) (io.ReadCloser, error) {
	if fn := s.onChunk.Load(); fn != nil && strings.Contains(key, "/log/") {
		(*fn)()
	}
	return s.Store.Get(ctx, key)
}

func (s *interceptedStore) List(ctx context.Context, prefix, after string, fn func(archive.ObjectInfo) error) error {
	if s.hangs.Load() {
		<-ctx.Done()
		return ctx.Err()
	}
	return s.Store.List(ctx, prefix, after, fn)
}

// staleSurvivor returns c as the only node left. It was down while b became the active, set
// "second", deleted "first" and set "third". The archive has these writes and ends at end.
func staleSurvivor(t *testing.T, tune func(*Options)) (c *testNode, store *interceptedStore, end wal.Position) {
	dir, _ := newDirStore(t)
	store = &interceptedStore{Store: dir}
	all := startThreeNodes(t, func(_ string, o *Options) {
		o.Archive.Store, o.Archive.Interval = store, 20*time.Millisecond
		tune(o)
	})
	all.nodes["a"].mustSet("first")
	all.waitSettled("a")
	all.stop("c")
	all.promote("b")
	b := all.nodes["b"]
	b.mustSet("second")
	b.del(t, "first")
	b.mustSet("third")
	end = b.logEnd()
	b.waitArchived(t, end.LSN)
	all.stop("a")
	all.stop("b")
	all.start("c")
	return all.nodes["c"], store, end
}

// R26: a promotion with data loss takes what the archive has, even of an epoch that the node has
// not seen. A plan and a refusal take nothing.
func TestLossyPromotionTakesArchive(t *testing.T) {
	for name, tune := range map[string]func(*Options){"token files": func(*Options) {}, "lost quorum": onRaft} {
		bubble.Run(t, name, func(t *testing.T) {
			c, _, end := staleSurvivor(t, tune)
			before := c.logEnd()
			plan := c.mustPromote(admin.PromoteRequest{AllowDataLoss: true, Sync: new(0), Plan: true})
			if !plan.Allowed || plan.ArchivedTo != end.LSN || plan.LostFrom != end.LSN+1 {
				t.Errorf("the archive ends at %s; plan %+v", end, plan)
			}
			r, err := c.promote(admin.PromoteRequest{AllowDataLoss: true}) // no standby could ack
			if admin.ReasonOf(err) != "too-few-standbys" || admin.AllOverridable(r.Refusals) {
				t.Errorf("%#v; refusals %+v", err, r.Refusals)
			}
			if !refused(err) || len(r.Changes) > 0 || c.logEnd() != before {
				t.Fatalf("%v; changes %q; the log went from %s to %s", err, r.Changes, before, c.logEnd())
			}
			r = c.mustPromote(admin.PromoteRequest{AllowDataLoss: true, Sync: new(0)})
			if r.From != end || r.ArchivedTo != end.LSN || r.LostFrom != end.LSN+1 || r.Epoch <= end.Epoch {
				t.Errorf("the archive ends at %s; result %+v", end, r)
			}
			if !slices.Equal(r.Steps, plan.Steps) || len(r.Steps) < 2 || !slices.Contains(plan.Consent, admin.ConsentDataLoss) {
				t.Errorf("the plan has the steps %v and needs %v; the promotion took %v", plan.Steps, plan.Consent, r.Steps)
			}
			c.mustHave("third")
		})
	}
}

// The epoch file keeps up with the archived frames.
func TestArchivedEpochIsPersisted(t *testing.T) { bubble.Test(t, testArchivedEpochIsPersisted) }
func testArchivedEpochIsPersisted(t *testing.T) {
	c, _, end := staleSurvivor(t, func(*Options) {})
	if r := c.mustPromote(admin.PromoteRequest{AllowDataLoss: true, Sync: new(0)}); r.Previous != end.Epoch {
		t.Errorf("the promotion began in epoch %d, with a log that ends at %s", r.Previous, end)
	}
}

// The last survivor rolls back to a target that only the archive has, without a quorum.
func TestRollbackToArchivedTarget(t *testing.T) { bubble.Test(t, testRollbackToArchivedTarget) }
func testRollbackToArchivedTarget(t *testing.T) {
	c, _, end := staleSurvivor(t, onRaft)
	req := admin.PromoteRequest{Before: "DEL first", AllowDataLoss: true, Sync: new(0), Plan: true}
	if plan := c.mustPromote(req); !plan.Allowed || plan.Moment.LSN != end.LSN-2 || plan.ArchivedTo != end.LSN-2 {
		t.Fatalf("the archive ends at %s; plan %+v, target %+v", end, plan, plan.Moment)
	}
	req.Plan, req.AcceptCut = false, true
	c.mustPromote(req)
	c.mustHave("first")
	c.mustHave("second")
	if c.get("third") != "" || c.group.Self.IsOnHold() {
		t.Errorf("third is %q, held %t", c.get("third"), c.group.Self.IsOnHold())
	}
	if saved, err := wal.ListDiverged(c.o.FS, c.group.Path("diverged")); err != nil || len(saved) != 1 || saved[0].To != end {
		t.Errorf("the archive ends at %s; quarantined: %+v, %v", end, saved, err)
	}
	c.mustSet("after")
}

func TestPromotionWithoutArchive(t *testing.T) { bubble.Test(t, testPromotionWithoutArchive) }
func testPromotionWithoutArchive(t *testing.T) {
	c, store, _ := staleSurvivor(t, func(*Options) {})
	store.hangs.Store(true)
	defer store.hangs.Store(false)
	r, err := c.promote(admin.PromoteRequest{AllowDataLoss: true, Sync: new(0)})
	if err != nil || r.ArchivedTo != 0 || len(r.Notes) != 1 || !strings.Contains(r.Notes[0], "archive") {
		t.Fatalf("%+v, %v", r, err)
	}
	c.mustHave("first")
}

// A log-shipping standby reads the rest of the archive, up to any target. A refusal does not end
// log shipping.
func TestShippedPromotionTakesArchive(t *testing.T) {
	for name, before := range map[string]string{"all": "", "target": "SET third"} {
		bubble.Run(t, name, func(t *testing.T) {
			c, dir := newArchivingCluster(t, nil)
			a := c.nodes["a"]
			a.mustSet("first")
			a.backup(t)
			dr := newCluster(t, 0, func(_ string, o *Options) {
				o.Cluster = "shop-dr"
				o.Ship.URL, o.Ship.Of, o.Ship.Every = "file://"+dir, "shop", time.Hour
			}, "z")
			dr.start()
			z := dr.nodes["z"]
			until(t, func() error {
				if z.logEnd().LSN == 0 {
					return errors.New("not seeded")
				}
				return nil
			})
			bubble.Settle()
			a.mustSet("second", "third")
			a.waitArchived(t, a.logEnd().LSN)
			if plan := z.mustPromote(admin.PromoteRequest{Plan: true}); !plan.Allowed || plan.ArchivedTo != a.logEnd().LSN {
				t.Errorf("plan %+v", plan)
			}
			requireNoError(t, z.group.Hold.Begin("test"))
			if _, err := z.promote(admin.PromoteRequest{AllowDataLoss: true}); !refused(err) || z.nodeStatus().ShipSource == "" {
				t.Fatalf("promotion of a held node: %v; status %+v", err, z.nodeStatus())
			}
			requireNoError(t, z.group.Hold.Release())
			_, err := z.promote(admin.PromoteRequest{AllowDataLoss: true, Before: before, AcceptCut: true})
			requireNoError(t, err)
			z.mustHave("second")
			if got := z.get("third"); (got != "") != (before == "") {
				t.Errorf("third is %q", got)
			}
		})
	}
}

// R3: a node that has granted an epoch to another candidate has told it where its log ends, and
// appends nothing from the archive after that.
func TestGrantStopsArchivedFrames(t *testing.T) { bubble.Test(t, testGrantStopsArchivedFrames) }
func testGrantStopsArchivedFrames(t *testing.T) {
	c, store, end := staleSurvivor(t, func(*Options) {})
	before := c.logEnd()
	requireNoError(t, c.group.Fence.Observe(end.Epoch, "b", wal.SyncSet{}))
	var left atomic.Int64 // downloads of a plan, which precede those that are appended
	store.onChunk.Store(new(func() { left.Add(1) }))
	c.mustPromote(admin.PromoteRequest{AllowDataLoss: true, Sync: new(0), Plan: true})
	store.onChunk.Store(new(func() {
		if left.Add(-1) == -1 {
			if err := c.group.Fence.Grant(end.Epoch+1, "a", wal.SyncSet{Version: 9}); err != nil {
				t.Error(err)
			}
		}
	}))
	_, err := c.promote(admin.PromoteRequest{AllowDataLoss: true, Sync: new(0)})
	if err == nil || !strings.Contains(err.Error(), "another promotion") || c.logEnd() != before {
		t.Errorf("%v; the log went from %s to %s", err, before, c.logEnd())
	}
}

// R11: the archive brings an older copy up to where a peer last saw it. The copy may have acked
// more, so the promotion still reports and records a loss.
func TestArchiveDoesNotVouchForOlderCopy(t *testing.T) {
	bubble.Test(t, testArchiveDoesNotVouchForOlderCopy)
}
func testArchiveDoesNotVouchForOlderCopy(t *testing.T) {
	store, _ := newDirStore(t)
	c := newWitnessCluster(t, 1, func(_ string, o *Options) {
		o.Archive.Store, o.Archive.Interval = store, 20*time.Millisecond
	}, "a", "b")
	w, _ := c.witness(vfs.NewMem())
	c.start("a", "b")
	c.promote("a")
	c.waitSettled("a")
	c.stop("b")
	older := c.copyOfDisk("b")
	c.start("b")
	c.nodes["a"].mustSet("later")
	c.waitSettled("a")
	end := c.nodes["a"].logEnd()
	c.nodes["a"].waitArchived(t, end.LSN)
	until(t, func() error {
		if saw := w.peerPositions.All()["b"].Position; saw != end {
			return fmt.Errorf("the witness saw b at %v, it is at %v", saw, end)
		}
		return nil
	})
	c.stop("a")
	c.stop("b")
	c.disks["b"] = older
	c.start("b")
	b := c.nodes["b"]
	expectRefusal(t, "w saw it at", func() error {
		_, err := b.promote(admin.PromoteRequest{Sync: new(0)})
		return err
	})
	var r admin.PromoteResult
	distrusted := false // otherwise a promotion after an interrupted one would see no older copy
	until(t, func() (err error) {
		r, err = admin.Promote.Run(t.Context(), b.api(), admin.PromoteRequest{AllowDataLoss: true, Sync: new(0)}, func(e admin.Event) {
			distrusted = distrusted || strings.Contains(e.Message, "copied from the archive") && !b.group.Fence.Voter()
		})
		return err
	})
	if r.LostFrom != end.LSN+1 || !distrusted {
		t.Errorf("the archive ends at %s; result %+v; the copy was distrusted: %v", end, r, distrusted)
	}
	b.mustHave("later")
}
