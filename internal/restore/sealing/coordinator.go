package sealing

import (
	"context"
	"fmt"
	mathrand "math/rand/v2"
	"time"

	"repld/internal/base/durable"
	"repld/internal/base/sleep"
	"repld/internal/group/restore/rules"
	"repld/internal/operate/admin"
)

const (
	// installTimeout is how long a committed copy may take to become active.
	installTimeout = 2 * time.Minute
	// rivalPatience is how long a restore waits for another one.
	rivalPatience = 5 * time.Second
)

// Install implements [admin.InstallRestored].
func (s *Service) Install(ctx context.Context, req admin.InstallRequest) (b admin.Branch, err error) {
	// Such a peer would obey the seal and set its copy aside, but could not join the restored one.
	if g := s.open.Load(); g != nil && g.CheckReleases != nil {
		if err := g.CheckReleases(); err != nil {
			return b, admin.RefusedErrorf("%v", err)
		}
	}
	if s.o.Directory != nil {
		if err := s.o.Directory.CheckRestore(s.o.Group); err != nil {
			return b, err
		}
	}
	a := &attempt{Service: s, dir: s.o.Restoring(), history: req.History}
	switch {
	case !req.Plan:
		if b, err = a.runPatiently(ctx, a.decideAndCommit); err != nil {
			return b, err
		}
		defer s.deleteState(s.o.Planned())
		return b, s.awaitHistory(ctx, b.History)
	case req.Step == admin.CheckCopy:
		return a.runPatiently(ctx, a.check)
	case req.Step == admin.DiscardCopy:
		return b, s.discardCopy(ctx, req.History)
	case req.Step == admin.FindCommit:
		return s.findCommit(ctx)
	case req.Step == admin.ArchiveLog:
		_, err := s.askAll(ctx, question{Brief: true, Archive: true}, survey{})
		return b, err
	case req.Restore == nil:
		return b, errOldCopy
	}
	// The copy's record will say whether the group may run alone.
	a.record = rules.Record{Request: req.Restore, Alone: true}
	a.resetFacts("")
	return whileBusy(ctx, func() (admin.Branch, error) { return a.preview(ctx) })
}

// Audit records a request and its result in the group's journal, if the group is open.
func (s *Service) Audit(who admin.Caller, verb, request string, result error) {
	if g := s.open.Load(); g != nil {
		g.API.Audit(who, verb, request)(result)
	}
}

// awaitHistory waits until a committed copy is open, and in a shard until it is active.
func (s *Service) awaitHistory(ctx context.Context, history string) error {
	ctx, cancel := context.WithTimeout(ctx, installTimeout)
	defer cancel()
	if s.o.Directory != nil {
		return s.o.Directory.AwaitHistory(ctx, s.o.Group, history)
	}
	for s.o.History(s.o.Data) != history || s.open.Load() == nil {
		if err := sleep.For(ctx, retryInterval); err != nil {
			return fmt.Errorf("the restored copy of %s has not been opened: %w", s.o.Group, err)
		}
	}
	return nil
}

// findCommit implements [admin.FindCommit]. It waits for the end of a running attempt.
func (s *Service) findCommit(ctx context.Context) (last admin.Branch, err error) {
	s.coordinating.Lock()
	defer s.coordinating.Unlock()
	v, err := s.askAll(ctx, question{Brief: true}, survey{})
	held := map[string]bool{}
	for _, m := range v.machines {
		for _, c := range m.Copies {
			held[c.History] = held[c.History] || (c.HasData && !m.Witness && !s.isReplaced(c.History))
		}
	}
	for _, m := range v.machines { // those that have the data may have got new disks since
		if b := m.Branch; b != nil && b.Epoch > last.Epoch && held[b.History] {
			last = *b
		}
	}
	for _, m := range v.machines {
		last.Plans = append(last.Plans, m.Plans...)
	}
	return last, err
}

var errOldCopy = admin.RefusedErrorf("the copy records no recovery target, so writes from before " +
	"it could be lost; repeat replctl restore with this release")

// whileBusy repeats try for a while if another restore is in its way. The pauses are random, so
// that one of two restores prevails.
func whileBusy(ctx context.Context, try func() (admin.Branch, error)) (admin.Branch, error) {
	for began := time.Now(); ; {
		b, err := try()
		if admin.ReasonOf(err) != rules.ReasonBusy || time.Since(began) > rivalPatience {
			return b, err
		}
		if err := sleep.For(ctx, retryInterval+mathrand.N(time.Second)); err != nil {
			return b, err
		}
	}
}

// finish stores the outcome of the pending attempt, if there is one. The caller holds coordinating.
func (s *Service) finish() error {
	l, err := s.ledger()
	if err != nil || l.Pending.Attempt == "" {
		return err
	}
	// What is read below must survive a power failure.
	if err := durable.SyncDir(s.o.FS, s.o.Home()); err != nil {
		return err
	}
	var committed rules.Record
	for _, dir := range []string{s.o.Restored(), s.o.Data} {
		record, err := rules.ReadRecord(s.o.FS, dir)
		if err != nil {
			return err
		}
		if b := record.Branch; b != nil && b.History == l.Pending.History {
			if err := durable.SyncDir(s.o.FS, dir); err != nil {
				return err
			}
			s.o.Logger.Warn("a restore has committed", "history", b.History, "epoch", b.Epoch,
				"lsn", b.Fork, "records_given_up", b.Records, "nodes_given_up", b.GivenUp)
			committed = record
			break
		}
	}
	return s.updateLedger(func(l rules.Ledger) rules.Ledger { return l.Finish(committed) })
}
