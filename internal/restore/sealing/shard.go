package sealing

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/internal/archive"
	"repld/internal/base/datadir"
	"repld/internal/restore/rules"
	"repld/internal/sharding"
)

// Options describe a sharded group on this node, whether or not the node is one of its members.
type Options struct {
	Cluster, Group string
	Directory      *sharding.Directory

	DataDir      string // of the group
	RestoringDir string // has the copy that replctl has built beside a running node
	RestoredDir  string // has that copy once it is committed
	ReplacedDir  string // has the copies that restores have replaced
	DiskReserve  int64  // bytes that must stay free

	// Wake ends the backoff of a group that has failed, so that [Shard.Enter] is called.
	Wake   func()
	Logger *slog.Logger
}

// Shard decides when a group may use its directory.
type Shard struct {
	o    Options
	self sharding.Endpoint
	// archive is the group's own, as last configured.
	archive atomic.Pointer[archive.Options]
	// inUse holds a value while the group may be open, or a seal reads its files.
	inUse chan struct{}
	// coordinating is held from the preview of an attempt until it has finished.
	coordinating sync.Mutex
	// ledgerMu serializes the use of the ledger's file. It is locked after coordinating.
	ledgerMu sync.Mutex
}

// New returns a Shard. It reads nothing yet.
func New(o Options) *Shard {
	return &Shard{o: o, self: o.Directory.Self(), inUse: make(chan struct{}, 1)}
}

// retryInterval is how often a node that waits checks again.
const retryInterval = 100 * time.Millisecond

func sleep(ctx context.Context, d time.Duration) error {
	select {
	case <-time.After(d):
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

func (s *Shard) acquire(ctx context.Context) error {
	select {
	case s.inUse <- struct{}{}:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// Enter waits until the group has no seal, and its directory has no copy that awaits a decision. It
// calls closed with the reason meanwhile. After a nil error, the caller may open, join or replace
// the group until it calls [Shard.Leave]. The directory then knows all replaced histories.
func (s *Shard) Enter(ctx context.Context, closed func(why error)) error {
	var offline offlineRestore
	for last := ""; ; {
		why, err := s.liftSeals(ctx)
		if why == nil && err == nil {
			why, err = offline.advance(ctx, s)
		}
		switch {
		case err != nil:
			return err
		case why == nil:
			if entered, err := s.enterUnlessSealed(ctx); entered || err != nil {
				return err
			}
		case why.Error() != last:
			last = why.Error()
			s.o.Logger.Warn("group is not running", "error", why)
			closed(why)
		}
		if err := sleep(ctx, retryInterval); err != nil {
			return err
		}
	}
}

// enterUnlessSealed reads the ledger second. A seal writes it first, so one sees the other.
func (s *Shard) enterUnlessSealed(ctx context.Context) (entered bool, err error) {
	if err := s.acquire(ctx); err != nil {
		return false, err
	}
	l, err := s.ledger()
	if err != nil || len(l.Seals) > 0 {
		s.Leave()
		return false, err
	}
	return true, nil
}

// Leave tells that the group is closed, and can no longer write.
func (s *Shard) Leave() { <-s.inUse }

// liftSeals lifts the seals whose attempts have finished, and describes any that remains.
func (s *Shard) liftSeals(ctx context.Context) (remaining, err error) {
	if s.coordinating.TryLock() {
		err = s.finish() // what a crash or a disk error has left pending
		s.coordinating.Unlock()
	}
	l, readErr := s.ledger()
	if err := errors.Join(err, readErr); err != nil {
		return nil, err
	}
	for _, seal := range l.Seals {
		outcome := s.outcomeOf(ctx, seal)
		if !outcome.Finished {
			remaining = fmt.Errorf("a restore on %s has sealed it; if that node is down, start it; if "+
				"it is lost, run replctl restore --in-place --group %s --latest --give-up %[1]s",
				seal.Coordinator, s.o.Group)
			continue
		}
		lift := func(l rules.Ledger) rules.Ledger { return l.Lift(seal, outcome) }
		if err := s.updateLedger(lift); err != nil {
			return nil, err
		}
	}
	return remaining, nil
}

func (s *Shard) outcomeOf(ctx context.Context, seal rules.Seal) (o rules.Outcome) {
	if seal.Coordinator == s.self.Node {
		return o // finish lifts it
	}
	coordinator := sharding.Endpoint{Node: seal.Coordinator, Addr: seal.Addr}
	if err := s.callJSON(ctx, coordinator, callOutcome, seal, &o); err != nil || !o.Finished {
		o.Replaced, o.Finished = s.o.Directory.ReplacedBy(s.o.Group, seal.History)
	}
	return o
}

func (s *Shard) ledgerPath() string {
	return filepath.Join(filepath.Dir(s.o.DataDir), rules.LedgerPrefix+s.o.Group)
}

// ledger reads the ledger, and passes what it says to the directory.
func (s *Shard) ledger() (rules.Ledger, error) {
	s.ledgerMu.Lock()
	defer s.ledgerMu.Unlock()
	l, err := rules.ReadLedger(vfs.Default, s.ledgerPath())
	if err == nil {
		s.publishLocked(l)
	}
	return l, err
}

func (s *Shard) updateLedger(change func(rules.Ledger) rules.Ledger) error {
	s.ledgerMu.Lock()
	defer s.ledgerMu.Unlock()
	l, err := rules.ReadLedger(vfs.Default, s.ledgerPath())
	if err != nil {
		return err
	}
	l = change(l)
	if err := rules.WriteLedger(vfs.Default, s.ledgerPath(), l); err != nil {
		return err
	}
	s.publishLocked(l)
	s.o.Wake()
	return nil
}

func (s *Shard) publishLocked(l rules.Ledger) {
	s.markReplaced(l.Replaced...)
	s.o.Directory.SetSealed(s.o.Group, len(l.Seals) > 0)
}

// markReplaced is for histories that a restart would learn of again.
func (s *Shard) markReplaced(histories ...string) {
	if err := s.o.Directory.MarkReplaced(s.o.Group, histories...); err != nil {
		s.o.Logger.Warn("could not store which histories have been replaced", "error", err)
	}
}

// groupDir returns the directory with the log and the state in a data directory of the group.
func (s *Shard) groupDir(dataDir string) string {
	return filepath.Join(dataDir, datadir.Groups, s.o.Group)
}
