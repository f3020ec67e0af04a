package sealing

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	mathrand "math/rand/v2"
	"os"
	"path/filepath"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/internal/base/datadir"
	"repld/internal/base/durable"
	"repld/internal/kv"
	"repld/internal/migrate"
	"repld/internal/operate/admin"
	"repld/internal/restore/builder"
	"repld/internal/restore/rules"
	"repld/wal"
)

const (
	// installTimeout is how long a committed copy may take to become active.
	installTimeout = 2 * time.Minute
	// rivalPatience is how long a restore waits for another one.
	rivalPatience = 5 * time.Second
)

// Install implements [admin.InstallRestored].
func (s *Shard) Install(ctx context.Context, req admin.InstallRequest) (b admin.Branch, err error) {
	switch err := s.o.Directory.CheckRestore(s.o.Group); {
	case err != nil:
		return b, err
	case req.Plan && req.Restore == nil:
		return b, errOldCopy
	case req.Plan:
		return whileBusy(ctx, func() (admin.Branch, error) {
			branch, _, err := s.preview(ctx, s.newFacts(*req.Restore, ""))
			return branch, err
		})
	}
	if b, err = (&attempt{Shard: s, dir: s.o.RestoringDir}).runPatiently(ctx); err != nil {
		return b, err
	}
	ctx, cancel := context.WithTimeout(ctx, installTimeout)
	defer cancel()
	return b, s.o.Directory.AwaitHistory(ctx, s.o.Group, b.History)
}

var errOldCopy = admin.RefusedErrorf("replctl 0.4.0 does not record the recovery target, so writes " +
	"from before it could be lost; repeat replctl restore with this release")

// whileBusy repeats try for a while if another restore is in its way. The pauses are random, so
// that one of two restores prevails.
func whileBusy(ctx context.Context, try func() (admin.Branch, error)) (admin.Branch, error) {
	for began := time.Now(); ; {
		b, err := try()
		if admin.ReasonOf(err) != rules.ReasonBusy || time.Since(began) > rivalPatience {
			return b, err
		}
		if err := sleep(ctx, retryInterval+mathrand.N(time.Second)); err != nil {
			return b, err
		}
	}
}

func (s *Shard) newFacts(req admin.RestoreRequest, history string) rules.Facts {
	return rules.Facts{
		RestoreRequest: req, Group: s.o.Group, Coordinator: s.self.Node, History: history,
	}
}

// preview decides without sealing anything.
func (s *Shard) preview(ctx context.Context, f rules.Facts) (b admin.Branch, v survey, err error) {
	if err := s.o.Directory.AwaitCallers(ctx); err != nil {
		return b, v, err
	}
	if v, err = s.askAll(ctx, question{}, survey{}); err != nil {
		return b, v, err
	}
	f.Machines = v.sorted()
	f.Replaced = s.o.Directory.Replaced(s.o.Group)
	if f.History != "" {
		f.Archive, _ = s.readArchive(ctx, f.RestoreRequest)
	}
	b, err = rules.Decide(f)
	return b, v, err
}

// attempt tries to replace the group with the copy in dir.
type attempt struct {
	*Shard
	dir       string
	record    rules.Record
	seal      rules.Seal
	sealed    survey
	hasSealed bool
}

func (a *attempt) runPatiently(ctx context.Context) (admin.Branch, error) {
	return whileBusy(ctx, func() (admin.Branch, error) { return a.run(ctx) })
}

// run takes the steps of the protocol. After a refusal, the group is as it was.
func (a *attempt) run(ctx context.Context) (b admin.Branch, err error) {
	a.coordinating.Lock()
	defer a.coordinating.Unlock()
	a.hasSealed = false
	if err := a.finish(); err != nil {
		return b, err
	}
	lock, err := datadir.Lock(vfs.Default, a.dir) // against another replctl
	if err != nil {
		return b, admin.UsageErrorf("there is no complete copy: %v; run replctl restore --in-place", err)
	}
	b, err = a.decideAndCommit(ctx)
	if failure := errors.Join(lock.Close(), a.finish()); failure != nil {
		return b, failure
	}
	return b, err
}

func (a *attempt) decideAndCommit(ctx context.Context) (b admin.Branch, err error) {
	f, err := a.readCopy()
	if err != nil {
		return b, err
	}
	previewed, earlier, err := a.preview(ctx, f)
	if err != nil {
		return b, err
	}
	f.Previewed = previewed.Replaces
	if err := a.sealAll(ctx, &f, earlier); err != nil {
		return b, err
	}
	completed, err := a.complete(ctx, &f)
	if err != nil {
		return b, err
	}
	log, err := wal.Verify(vfs.Default, filepath.Join(a.groupDir(a.dir), datadir.Log), wal.VerifyOptions{})
	if err != nil {
		return b, err
	}
	f.End = log.End
	f.Epoch = readEpoch(a.groupDir(a.dir))
	f.Replaced = a.o.Directory.Replaced(a.o.Group)
	if b, err = rules.Decide(f); err != nil {
		return b, err
	}
	b.Completed = completed
	if b.Records > 0 {
		if err := a.quarantine(ctx, f, log.Start); err != nil {
			b.NotSaved = err.Error()
		}
	}
	return b, a.commit(b, f.End.Epoch)
}

// readCopy returns the facts that the copy has stored.
func (a *attempt) readCopy() (f rules.Facts, err error) {
	unfinished, markerErr := durable.Exists(vfs.Default, filepath.Join(a.dir, datadir.Restoring))
	installing, restoredErr := durable.Exists(vfs.Default, a.o.RestoredDir)
	a.record, err = rules.ReadRecord(vfs.Default, a.dir)
	history := a.HistoryOf(a.dir)
	switch err = errors.Join(err, markerErr, restoredErr); {
	case err != nil:
		return f, err
	case unfinished || history == "":
		return f, admin.UsageErrorf("the copy in %s is incomplete; run replctl restore --in-place", a.dir)
	case installing:
		return f, admin.RefusedErrorf("an earlier restore is still being installed; see replctl status %s",
			a.o.Group)
	case a.record.Request == nil:
		return f, errOldCopy
	}
	return a.newFacts(*a.record.Request, history), nil
}

func (a *attempt) sealAll(ctx context.Context, f *rules.Facts, earlier survey) (err error) {
	a.seal = rules.Seal{
		Attempt: rand.Text(), History: f.History, Coordinator: a.self.Node, Addr: a.self.Addr,
	}
	a.hasSealed = true
	begin := func(l rules.Ledger) rules.Ledger { return l.Begin(a.seal) }
	if err := a.updateLedger(begin); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, 2*callTimeout)
	defer cancel()
	a.sealed, err = a.askAll(ctx, question{Seal: &a.seal, Source: f.Source}, earlier)
	f.Attempt = a.seal.Attempt
	f.Machines = a.sealed.sorted()
	return err
}

// complete appends the records up to the target that the copy lacks, and describes the result if
// there were any.
func (a *attempt) complete(ctx context.Context, f *rules.Facts) (json.RawMessage, error) {
	var logs []builder.Frames
	f.Archive, logs = a.readArchive(ctx, f.RestoreRequest)
	if f.ToLSN != 0 {
		return nil, nil
	}
	node, best := f.BestLog()
	c, err := builder.Complete(ctx, builder.Options{
		Cluster: a.o.Cluster, Group: a.o.Group, Dir: a.dir, ToTime: f.ToTime, Logger: a.o.Logger,
		HasPartialImport: func(v *kv.ReadView) (bool, error) { return migrate.HasPartialImport(v) },
	}, a.record.RecoveryPoint, append(logs, a.sealedLog(ctx, node, best))...)
	if c.PassedTarget {
		f.ToLSN = c.Position.LSN
	}
	if err != nil || !c.Grown {
		return nil, err
	}
	return json.Marshal(c)
}

func (a *attempt) commit(b admin.Branch, last wal.Epoch) error {
	if err := builder.GrantEpochs(a.groupDir(a.dir), a.self.Node, last, b.Epoch); err != nil {
		return err
	}
	a.record.Admitted = true
	a.record.Replaces = b.Replaces
	a.record.Branch = &b
	err := rules.WriteRecord(vfs.Default, a.dir, a.record)
	if err != nil || a.dir == a.o.DataDir {
		return err
	}
	return os.Rename(a.dir, a.o.RestoredDir) // finish syncs it
}

// finish stores the outcome of the pending attempt, if there is one. The caller holds coordinating.
func (s *Shard) finish() error {
	l, err := s.ledger()
	if err != nil || l.Pending.Attempt == "" {
		return err
	}
	// What is read below must survive a power failure.
	if err := durable.SyncDir(vfs.Default, filepath.Dir(s.o.DataDir)); err != nil {
		return err
	}
	var replaces []string
	for _, dir := range []string{s.o.RestoredDir, s.o.DataDir} {
		record, err := rules.ReadRecord(vfs.Default, dir)
		if err != nil {
			return err
		}
		if b := record.Branch; b != nil && b.History == l.Pending.History {
			if err := durable.SyncDir(vfs.Default, dir); err != nil {
				return err
			}
			s.o.Logger.Warn("a restore has committed", "history", b.History, "epoch", b.Epoch,
				"lsn", b.Fork, "records_given_up", b.Records, "nodes_given_up", b.GivenUp)
			replaces = b.Replaces
			break
		}
	}
	return s.updateLedger(func(l rules.Ledger) rules.Ledger { return l.Finish(replaces) })
}
