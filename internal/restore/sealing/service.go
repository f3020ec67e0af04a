package sealing

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"repld/failover"
	"repld/internal/archive"
	"repld/internal/base/ratelimit"
	"repld/internal/group/restore/rules"
	"repld/internal/restore/copies"
	"repld/internal/sharding"
)

// Options describe a group on this node. The node need not be a member of a shard.
type Options struct {
	copies.Dirs
	Cluster     string
	Peers       Peers
	Directory   *sharding.Directory // the same as Peers for a shard, and otherwise nil
	DiskReserve int64               // bytes that must stay free
	// CopyOverhead is the disk space that a standby needs beyond the files of its copy, in bytes.
	CopyOverhead int64
	ApplyDelay   time.Duration // of this node

	// Configured and FixedMembers are those of [rules.Facts].
	Configured   failover.Roster
	FixedMembers bool

	// ACLFile is the node's ACL file if it has replicated users. DisableUsers turns lines of it
	// into comments.
	ACLFile      string
	DisableUsers func(names []string) error

	// Wake ends the backoff of a group that has failed, so that [Service.Enter] is called.
	Wake   func()
	Logger *slog.Logger
}

// Service decides when a group may use its directory.
type Service struct {
	o    Options
	self sharding.Endpoint
	// archive is the group's own, as last configured.
	archive atomic.Pointer[archive.Options]
	// open is set while the group runs.
	open atomic.Pointer[OpenGroup]
	// outdated is a history that the archive has shown to be replaced.
	outdated atomic.Pointer[string]
	// changed holds a value after a change of the ledger or of outdated.
	changed chan struct{}
	// inUse holds a value while the group may be open, or a seal reads its files.
	inUse chan struct{}
	// coordinating is held from the preview of an attempt until it has finished.
	coordinating sync.Mutex
	// ledgerMu serializes the use of the ledger's file. It is locked after coordinating.
	ledgerMu sync.Mutex
	// preparing holds a value while a prepared state is built or deleted.
	preparing chan struct{}
	// stateKept holds a value after a state has been kept for later.
	stateKept chan struct{}
	// archiveAwaited is when a restore has last asked for the end of the log.
	archiveAwaited atomic.Pointer[time.Time]
	// bulk limits the states that this node sends.
	bulk *ratelimit.Limiter
	// described has the last *[copies.Description] of each directory.
	described sync.Map

	// LostEpoch is the epoch in which this node was the active when a restore closed the group.
	// It is 0 once the reopened group has reported that change of role.
	LostEpoch atomic.Uint64
}

// New returns a Service. It reads nothing yet.
func New(o Options) *Service {
	return &Service{
		o: o, self: o.Peers.Self(), inUse: make(chan struct{}, 1), changed: make(chan struct{}, 1),
		preparing: make(chan struct{}, 1), stateKept: make(chan struct{}, 1),
		bulk: ratelimit.New(0, transferBuffer),
	}
}

// Dirs returns the directories of the group.
func (s *Service) Dirs() copies.Dirs { return s.o.Dirs }

func (s *Service) notify() { signal(s.changed) }

func signal(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// retryInterval is how often a node that waits checks again.
const retryInterval = 100 * time.Millisecond

func (s *Service) acquire(ctx context.Context) error { return occupy(ctx, s.inUse) }

// occupy waits until it can put a value into slot.
func occupy(ctx context.Context, slot chan<- struct{}) error {
	select {
	case slot <- struct{}{}:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// Leave tells that the group is closed, and can no longer write.
func (s *Service) Leave() { <-s.inUse }

// liftSeals lifts the seals whose attempts have finished, and describes any that remains.
func (s *Service) liftSeals(ctx context.Context) (remaining, err error) {
	if s.coordinating.TryLock() {
		err = s.finish() // what a crash or a disk error has left pending
		s.coordinating.Unlock()
	}
	l, readErr := s.ledger()
	if err := errors.Join(err, readErr); err != nil {
		return nil, err
	}
	for _, seal := range l.Seals {
		if seal == l.Pending {
			remaining = errors.New("a restore on this node has sealed it")
			continue
		}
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

func (s *Service) outcomeOf(ctx context.Context, seal rules.Seal) (o rules.Outcome) {
	if seal.Coordinator == s.self.Node {
		return o // finish lifts it
	}
	coordinator := sharding.Endpoint{Node: seal.Coordinator, Addr: seal.Addr}
	if err := s.callJSON(ctx, coordinator, callOutcome, seal, &o); err == nil && o.Finished {
		return o
	}
	if s.o.Directory != nil {
		replaced, known := s.o.Directory.ReplacedBy(s.o.Group, seal.History)
		return rules.Outcome{Finished: known, Replaced: replaced}
	}
	o, settled := s.findOutcome(ctx, func(o rules.Outcome) bool { return o.Settles(seal) })
	o.Finished = settled
	return o
}

// findOutcome returns the first matching knowledge of this node or of another data node.
func (s *Service) findOutcome(
	ctx context.Context, matches func(rules.Outcome) bool,
) (_ rules.Outcome, found bool) {
	if l, err := s.ledger(); err == nil && matches(l.Outcome("")) {
		return l.Outcome(""), true
	}
	for _, m := range s.o.Peers.Machines(s.o.Group, nil) {
		var o rules.Outcome
		if m.Trusted && s.callJSON(ctx, m.Endpoint, callOutcome, rules.Seal{}, &o) == nil && matches(o) {
			return o, true
		}
	}
	return rules.Outcome{}, false
}

// ledger reads the ledger, and passes what it says to the directory.
func (s *Service) ledger() (rules.Ledger, error) {
	s.ledgerMu.Lock()
	defer s.ledgerMu.Unlock()
	l, err := rules.ReadLedger(s.o.FS, s.o.Ledger())
	if err == nil {
		s.publishLocked(l)
	}
	return l, err
}

func (s *Service) updateLedger(change func(rules.Ledger) rules.Ledger) error {
	s.ledgerMu.Lock()
	defer s.ledgerMu.Unlock()
	l, err := rules.ReadLedger(s.o.FS, s.o.Ledger())
	if err != nil {
		return err
	}
	l = change(l)
	if err := rules.WriteLedger(s.o.FS, s.o.Ledger(), l); err != nil {
		return err
	}
	s.publishLocked(l)
	s.notify()
	s.o.Wake()
	return nil
}

func (s *Service) publishLocked(l rules.Ledger) {
	s.markReplaced(l.Replaced...)
	s.o.Peers.SetSealed(s.o.Group, len(l.Seals) > 0)
}

// markReplaced is for histories that a restart would learn of again.
func (s *Service) markReplaced(histories ...string) {
	if err := s.o.Peers.MarkReplaced(s.o.Group, histories...); err != nil {
		s.o.Logger.Warn("could not store which histories have been replaced", "error", err)
	}
}
