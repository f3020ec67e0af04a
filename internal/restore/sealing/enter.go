package sealing

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"repld/failover"
	"repld/internal/base/datadir"
	"repld/internal/base/durable"
	"repld/internal/base/sleep"
	"repld/internal/group/restore/rules"
	"repld/internal/operate/admin"
	"repld/internal/sharding"
)

// Idle reports whether no restore is under way, so that [Service.Enter] neither waits nor writes.
func (s *Service) Idle() (bool, error) {
	l, ledgerErr := s.ledger()
	_, state, recordErr := s.o.Record(s.o.Data)
	unfinished, err := s.o.Unfinished()
	adopted := l.Successor == nil || l.Adopted
	idle := len(l.Seals) == 0 && adopted && !l.Restarts(s.o.History(s.o.Data))
	return idle && state == rules.Committed && !unfinished, cmp.Or(err, recordErr, ledgerErr)
}

// Enter waits until the group has no seal, and its directory has no copy that awaits a decision. It
// calls closed with the reason meanwhile. It then completes what a committed restore has left to
// do, and reports whether files that the configuration depends on may have changed.
//
// After a nil error, the caller may open, join or replace the group until it calls [Service.Leave].
func (s *Service) Enter(ctx context.Context, closed func(why error)) (changed bool, err error) {
	if err := s.whileClosed(ctx, func() error { return nil }); err != nil {
		return false, err
	}
	var offline offlineRestore
	for last := ""; ; {
		why, err := s.liftSeals(ctx)
		if why == nil && err == nil {
			why, err = offline.advance(ctx, s)
		}
		switch {
		case err != nil:
			return false, err
		case why == nil:
			if changed, err := s.enterUnlessSealed(ctx); !errors.Is(err, sharding.ErrSealed) {
				return changed || last != "", err
			}
		case why.Error() != last:
			last = why.Error()
			s.o.Logger.Warn("group is not running", "error", why)
			closed(why)
		}
		if err := sleep.For(ctx, retryInterval); err != nil {
			return false, err
		}
	}
}

// whileClosed waits until the group is closed, completes any interrupted move, and calls fn.
func (s *Service) whileClosed(ctx context.Context, fn func() error) error {
	if err := s.acquire(ctx); err != nil {
		return fmt.Errorf("the group has not closed: %w", err)
	}
	defer s.Leave()
	if err := s.o.Resume(); err != nil {
		return err
	}
	return fn()
}

// enterUnlessSealed reads the ledger second. A seal writes it first, so one sees the other.
func (s *Service) enterUnlessSealed(ctx context.Context) (changed bool, err error) {
	if err := s.acquire(ctx); err != nil {
		return false, err
	}
	defer func() {
		if err != nil {
			s.Leave()
		}
	}()
	l, err := s.ledger()
	if err != nil || len(l.Seals) > 0 {
		return false, cmp.Or(err, sharding.ErrSealed)
	}
	installed, err := s.o.Install()
	if err != nil {
		return false, err
	}
	if installed {
		s.o.Logger.Warn("installed the restored copy", "history", s.o.History(s.o.Data))
	}
	if err := s.restartIfReplaced(l); err != nil || l.Successor == nil || l.Adopted {
		return installed, err
	}
	return true, s.adopt(l.Successor)
}

// restartIfReplaced leaves a blank member of the restored history, which can neither begin nor join
// another. A shard waits for an invitation instead.
func (s *Service) restartIfReplaced(l rules.Ledger) error {
	if s.o.Shard || !l.Restarts(s.o.History(s.o.Data)) {
		return nil
	}
	s.o.Logger.Warn("a restore has replaced this node's copy of the group", "data", s.o.Replaced())
	if err := s.o.SetAside(); err != nil || l.Successor == nil || l.Adopted {
		return err
	}
	dir := s.o.Files(s.o.Data)
	if err := durable.MakeDir(s.o.FS, dir); err != nil {
		return err
	}
	return failover.WriteMembers(s.o.FS, dir, l.Successor.Members())
}

func (s *Service) adopt(next *rules.Successor) error {
	if len(next.Users) > 0 {
		if err := s.o.DisableUsers(next.Users); err != nil {
			return fmt.Errorf("%w; remove the users %s from that file, because the restored group has "+
				"them too", err, strings.Join(next.Users, ", "))
		}
	}
	return s.updateLedger(func(l rules.Ledger) rules.Ledger {
		l.Adopted = l.Successor != nil && l.Successor.History == next.History
		return l
	})
}

// Lineage returns what a group that is not a shard has to know before it opens.
func (s *Service) Lineage() (lineage rules.Lineage, err error) {
	l, ledgerErr := s.ledger()
	record, err := rules.ReadRecord(s.o.FS, s.o.Data)
	history := s.o.History(s.o.Data)
	if record.Basis != nil && !slices.Contains(record.Replaces, history) {
		lineage = rules.Lineage{Restored: true, Replaced: record.Replaces}
	}
	if next := l.Successor; next != nil && next.History == history {
		lineage = rules.Lineage{Restored: true, Replaced: l.Replaced, Epoch: next.Epoch}
		lineage.Prepared = len(record.Prepared) > 0
	}
	return lineage, cmp.Or(ledgerErr, err)
}

// LastBranch describes the restore that has begun the group's history, if this node took part.
func (s *Service) LastBranch() (admin.Branch, error) {
	l, err := s.ledger()
	if next := l.Successor; next != nil && next.History == s.o.History(s.o.Data) {
		return admin.ValueOrZero(next.Branch), err
	}
	return admin.Branch{}, err
}

// RunUnlessReplaced calls run, which opens the group, while it watches the archive for a later
// history. It returns [sharding.ErrReplaced] if there is one.
func (s *Service) RunUnlessReplaced(ctx context.Context, run func() error) error {
	if found, err := durable.Exists(s.o.FS, filepath.Join(s.o.Data, datadir.Restoring)); err != nil {
		return err
	} else if found {
		return run() // refuses a restore that is incomplete, which must replace nothing
	}
	watching, stop := context.WithCancel(ctx)
	defer stop()
	s.outdated.Store(nil)
	s.watchArchive(watching)
	err := sharding.ErrReplaced
	switch {
	case ctx.Err() != nil:
		return nil
	case !s.isOutdated() && !s.isReplaced(s.o.History(s.o.Data)):
		err = run()
	}
	if !s.isOutdated() {
		return err
	}
	record := rules.ReplacedRecord(s.o.History(s.o.Data))
	return cmp.Or(rules.WriteRecord(s.o.FS, s.o.Data, record), err)
}

func (s *Service) isReplaced(history string) bool {
	return slices.Contains(s.o.Peers.Replaced(s.o.Group), history)
}

func (s *Service) isOutdated() bool {
	history := s.outdated.Load()
	return history != nil && *history == s.o.History(s.o.Data)
}

// learn asks the other data nodes whether a restore has replaced a history, and stores that.
func (s *Service) learn(ctx context.Context, history string) (replaced bool, err error) {
	outcome, found := s.findOutcome(ctx, func(o rules.Outcome) bool {
		return o.Successor != nil && slices.Contains(o.Replaced, history)
	})
	if !found {
		return false, nil
	}
	return true, s.updateLedger(func(l rules.Ledger) rules.Ledger { return l.Learn(history, outcome) })
}

// rejoinOrStop handles a copy of which only the archive has said that it is replaced. The restored
// group may run on other machines, so the data stays in place unless a peer confirms that.
func (s *Service) rejoinOrStop(ctx context.Context, history string) error {
	if replaced, err := s.learn(ctx, history); replaced || err != nil {
		return err
	}
	return fmt.Errorf("a restore of the cluster has replaced the data in %s; move that directory "+
		"aside, and start again.\nOnly to serve this data instead, stop the restored cluster, set "+
		"another archive.url, and remove %s",
		s.o.Data, filepath.Join(s.o.Data, rules.RecordFile))
}
