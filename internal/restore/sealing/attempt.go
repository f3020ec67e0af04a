package sealing

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"path/filepath"
	"slices"
	"time"

	"repld/failover"
	"repld/internal/archive"
	"repld/internal/base/datadir"
	"repld/internal/base/durable"
	"repld/internal/group/restore/rules"
	"repld/internal/kv"
	"repld/internal/migrate"
	"repld/internal/operate/admin"
	"repld/internal/recovery"
	"repld/internal/restore/builder"
	"repld/internal/restore/copies"
	"repld/internal/restore/survivors"
	"repld/wal"
)

// attempt tries to replace the group with the copy in dir.
type attempt struct {
	*Service
	dir     string
	history string // that the copy must have; "" for any

	record   rules.Record
	logStart wal.Position // of the copy
	facts    rules.Facts
	asked    survey
	own      *archive.Archive // nil if it cannot be read
	seal     rules.Seal       // zero until the attempt has begun
}

type steps func(context.Context) (admin.Branch, error)

func (a *attempt) runPatiently(ctx context.Context, take steps) (admin.Branch, error) {
	return whileBusy(ctx, func() (admin.Branch, error) { return a.run(ctx, take) })
}

// run locks and reads the copy, takes steps of the protocol, and finishes. After a refusal, the
// group is as it was.
func (a *attempt) run(ctx context.Context, take steps) (b admin.Branch, err error) {
	a.coordinating.Lock()
	defer a.coordinating.Unlock()
	a.seal = rules.Seal{}
	if err := a.finish(); err != nil {
		return b, err
	}
	lock, err := datadir.Lock(a.o.FS, a.dir) // against another replctl
	if err != nil {
		return b, admin.UsageErrorf("there is no complete copy: %v; run replctl restore --in-place", err)
	}
	if err = a.readCopy(); err == nil {
		b, err = take(ctx)
	}
	if failure := errors.Join(lock.Close(), a.finish()); failure != nil {
		return b, failure
	}
	return b, err
}

// check does what [attempt.decideAndCommit] does, but seals and commits nothing.
func (a *attempt) check(ctx context.Context) (b admin.Branch, err error) {
	if err := a.gather(ctx); err != nil {
		return b, err
	}
	log := a.committedLog(ctx)
	if a.record.PlanOnly {
		log = a.bestLog(ctx)
	}
	completed, err := a.complete(ctx, log)
	if err != nil {
		return b, err
	}
	a.facts.Checked = a.record.PlanOnly
	if b, err = rules.Decide(a.facts); err != nil {
		return b, err
	}
	unforced := a.facts
	unforced.Force = false
	_, refusal := rules.Decide(unforced)
	b.NeedsForce = refusal != nil
	b.Completed = completed
	lastCheckpoint := a.logStart.LSN
	if a.record.NoLocal || a.record.Alone { // the standbys get whole copies
		lastCheckpoint = 0
	}
	b.Nodes = a.asked.dataNodes(lastCheckpoint)
	if undoesRecords(b) {
		if _, err := a.locateUndone(ctx, b); err != nil {
			b.NotSaved = err.Error()
		}
	}
	if a.record.PlanOnly && b.Target.Ago != "" {
		return b, a.rememberPlan(b.Target, a.logStart)
	}
	return b, nil
}

func (a *attempt) decideAndCommit(ctx context.Context) (b admin.Branch, err error) {
	if a.record.PlanOnly {
		return b, admin.UsageErrorf("the copy was built for --plan; repeat replctl restore")
	}
	previewed, err := a.preview(ctx)
	if err != nil {
		return b, err
	}
	a.facts.Previewed = previewed.Replaces
	sealedAt := time.Now()
	if err := a.sealAll(ctx); err != nil {
		return b, err
	}
	completed, err := a.complete(ctx, a.bestLog(ctx))
	if err != nil {
		return b, err
	}
	a.facts.Epoch = a.o.Epoch(a.dir)
	a.facts.Replaced = a.o.Peers.Replaced(a.o.Group)
	if b, err = rules.Decide(a.facts); err != nil {
		return b, err
	}
	b.Completed = completed
	if undoesRecords(b) {
		if b.Saved, err = a.saveUndone(ctx, b); err != nil {
			b.NotSaved = err.Error()
		}
	}
	b.Awaits = a.facts.Awaits(b)
	if err := a.o.InheritDiverged(a.dir, a.logStart.LSN); err != nil {
		a.o.Logger.Warn("quarantined records stay only in the replaced copy", "error", err)
	}
	a.extendStandbys(ctx, sealedAt)
	return b, a.commit(b)
}

// readCopy reads the facts that the copy has stored.
func (a *attempt) readCopy() (err error) {
	unfinished, markerErr := durable.Exists(a.o.FS, filepath.Join(a.dir, datadir.Restoring))
	installing, restoredErr := durable.Exists(a.o.FS, a.o.Restored())
	a.record, _, err = a.o.Record(a.dir)
	history := a.o.History(a.dir)
	switch err = errors.Join(err, markerErr, restoredErr); {
	case err != nil:
		return err
	case unfinished || history == "":
		return admin.UsageErrorf("the copy in %s is incomplete; run replctl restore --in-place", a.dir)
	case cmp.Or(a.history, history) != history:
		return admin.RefusedErrorf("another command has replaced the copy in %s; repeat this one", a.dir)
	case installing:
		return admin.RefusedErrorf("an earlier restore is still being installed; see replctl status")
	case a.record.Request == nil:
		return errOldCopy
	}
	if a.record.Request.Asked.IsZero() { // by release 0.5.0
		id, err := datadir.ReadIdentity(a.o.FS, a.dir)
		if err != nil {
			return err
		}
		a.record.Request.Asked = id.Created.Add(time.Second) // it is rounded down
	}
	a.resetFacts(history)
	return a.readEnd()
}

func (a *attempt) resetFacts(history string) {
	a.facts = rules.Facts{
		RestoreRequest: *a.record.Request, Content: a.record.Content, Alone: a.record.Alone,
		Newest: a.record.Newest,
		Group:  a.o.Group, Coordinator: a.self.Node, History: history, Stopped: a.dir == a.o.Data,
		Unsharded: !a.o.Shard, Configured: a.o.Configured, FixedMembers: a.o.FixedMembers,
	}
}

// readEnd reads where the copy's log begins and ends. After an interrupted completion, that log may
// have to be repaired first.
func (a *attempt) readEnd() error {
	log, err := a.o.ReadLog(a.dir, nil)
	if err != nil && a.facts.ToLSN == 0 {
		log.End, err = kv.ReadPosition(a.o.FS, a.o.State(a.dir))
	}
	a.logStart = log.Start
	a.facts.End = log.End
	return err
}

func (a *attempt) query() copies.Query {
	q := copies.QueryFor(a.facts.RestoreRequest)
	q.Skip = a.logStart.LSN
	if a.facts.Stopped {
		q.Consent = &rules.Consent{Age: time.Since(a.facts.Asked), Seen: a.facts.Seen}
	}
	return q
}

// preview decides without sealing anything.
func (a *attempt) preview(ctx context.Context) (admin.Branch, error) {
	if err := a.gather(ctx); err != nil {
		return admin.Branch{}, err
	}
	return rules.Decide(a.facts)
}

// gather collects the facts of a preview.
func (a *attempt) gather(ctx context.Context) (err error) {
	if err := a.o.Peers.AwaitCallers(ctx); err != nil {
		return err
	}
	q := question{Query: a.query()}
	if a.facts.History == "" && q.After == 0 {
		q.Skip = a.archivedBefore(ctx, q.AfterTime)
	}
	if a.asked, err = a.askAll(ctx, q, survey{}); err != nil {
		return err
	}
	f := &a.facts
	f.Machines = a.asked.sorted()
	f.Replaced = a.o.Peers.Replaced(a.o.Group)
	f.Archive, a.own = a.readArchive(ctx, a.query().Consent)
	search := survivors.Search{Members: a.memberAddrs(), Dir: a.o.Data, Former: f.Former}
	if f.Takeover, err = search.Writers(ctx, a.own); err != nil {
		f.Archive.Unreadable = err.Error()
	}
	return context.Cause(ctx)
}

func (a *attempt) memberAddrs() []string {
	addrs := append(slices.Clip(a.asked.addrs), a.self.Addr)
	for _, m := range a.asked.namedMachines() {
		addrs = append(addrs, m.Addr)
	}
	return addrs
}

func (a *attempt) sealAll(ctx context.Context) (err error) {
	f := &a.facts
	a.seal = rules.Seal{
		Attempt: rand.Text(), History: f.History, Coordinator: a.self.Node, Addr: a.self.Addr,
	}
	begin := func(l rules.Ledger) rules.Ledger { return l.Begin(a.seal) }
	if err := a.updateLedger(begin); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, 2*callTimeout)
	defer cancel()
	a.asked, err = a.askAll(ctx, question{Seal: &a.seal, Query: a.query()}, a.asked)
	f.Attempt = a.seal.Attempt
	f.Machines = a.asked.sorted()
	f.Archive, a.own = a.readArchive(ctx, a.query().Consent)
	return err
}

// complete appends the records up to the target that the copy lacks, from the archive and then from
// log. It describes the result if there were any.
func (a *attempt) complete(ctx context.Context, log archive.Frames) (json.RawMessage, error) {
	if a.facts.ToLSN != 0 {
		return nil, nil
	}
	c, err := builder.Complete(ctx, builder.Options{
		FS: a.o.FS, Cluster: a.o.Cluster, Group: a.o.Group, Dir: a.dir,
		ToTime: a.facts.ToTime, Logger: a.o.Logger, NoDigest: a.record.NoDigest,
		HasPartialImport: func(v *kv.ReadView) (bool, error) { return migrate.HasPartialImport(v) },
	}, a.record.RecoveryPoint, a.archivedLog(ctx), log)
	if err != nil {
		return nil, err
	}
	a.logStart = c.Position
	a.facts.End = c.Position
	if c.PassedTarget {
		a.facts.ToLSN = c.Position.LSN
		a.record.Request.ToLSN = c.Position.LSN
	}
	var described json.RawMessage
	if c.Grown {
		a.record.RecoveryPoint = c.RecoveryPoint
		a.record.Content = rules.Content{NoKeys: c.Keys == 0, Users: c.Users, UserRows: c.UserRows}
		a.facts.Content = a.record.Content
		described, err = json.Marshal(c)
	}
	return described, errors.Join(err, rules.WriteRecord(a.o.FS, a.dir, a.record))
}

func (a *attempt) commit(b admin.Branch) error {
	dir := a.o.Files(a.dir)
	if err := recovery.GrantEpochs(a.o.FS, dir, a.self.Node, a.facts.End.Epoch, b.Epoch); err != nil {
		return err
	}
	if err := a.facts.KeptUsers().Write(a.o.FS, dir); err != nil {
		return err
	}
	a.record.Admitted = true
	a.record.Replaces = b.Replaces
	a.record.Branch = &b
	a.record.Successor = a.facts.Successor(b)
	if !a.o.Shard {
		if err := failover.WriteMembers(a.o.FS, dir, a.record.Successor.Members()); err != nil {
			return err
		}
	}
	err := rules.WriteRecord(a.o.FS, a.dir, a.record)
	if err != nil || a.facts.Stopped {
		return err
	}
	return a.o.FS.Rename(a.dir, a.o.Restored()) // finish syncs it
}
