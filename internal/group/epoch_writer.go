package group

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"repld/failover"
	"repld/internal/base/failpoint"
	"repld/internal/group/clocks"
	"repld/internal/group/election"
	"repld/internal/group/expiry"
	"repld/internal/group/origin"
	"repld/internal/group/store"
	"repld/internal/group/writes"
	"repld/internal/operate/events"
	"repld/replicate"
	"repld/wal"
)

// epochWriter writes the log while this node holds the epoch. It owns the log writer, and feeds the
// commit rule with the local fsyncs and the standbys' acknowledgements.
//
// The role runner calls start and stop, never concurrently. Between them, nothing commits without
// the commit rule of that epoch, which [epochLearner.onEpochAdvanced] may remove at any time (R3).
// The other methods may be called from any goroutine.
type epochWriter struct {
	o              *Options
	self           *nodeRole
	log            *wal.Log
	store          *store.Store
	commit         *writes.CommitTracker
	phases         *writes.Phases
	expirer        *expiry.Expirer
	sender         *replicate.Sender
	fence          *failover.Fence
	runner         *failover.Runner
	gossip         *gossip
	origin         *origin.Guard
	lineage        *lineage
	settingsWriter *settingsWriter
	voter          *election.Voter
	lease          *election.Lease
	confirmer      *readConfirmer
	members        *election.Members
	majorityLease  func() bool // reports whether the lease needs a majority of the voters
	events         *events.Log
	logger         *slog.Logger

	current atomic.Pointer[wal.Writer] // set while this node writes in its own epoch
	serving servingEpoch
	// formerUsers is that of the latest point-in-time promotion; see [epochWriter.keptUsers].
	formerUsers atomic.Bool
}

// framePace is how long a frame may wait for the previous frame to commit. If that takes longer,
// the standbys are far away and frames are pipelined.
const framePace = time.Millisecond

// groupCommitDelay is how long a frame may wait for more writes from the clients that the previous
// frame answered.
const groupCommitDelay = 200 * time.Microsecond

// start starts the log writer and waits until the epoch-start record is committed (R5).
func (ew *epochWriter) start(ctx context.Context, start wal.EpochStart) (wal.LSN, error) {
	users, err := ew.keptUsers(start)
	if err != nil {
		return 0, fmt.Errorf("keep the users: %w", err)
	}
	var carried []wal.Record
	if start.CutAt != 0 {
		if carried, err = ew.truncateAtTarget(start); err != nil {
			return 0, err
		}
		start.Carried = uint64(len(carried))
	}
	carried = append(carried, users.Records()...)
	payload, err := json.Marshal(start)
	if err != nil {
		return 0, err
	}
	end := ew.log.End()
	newest, err := ew.log.TimeOf(end.LSN)
	if err != nil {
		newest = time.Time{} // the log has no frame yet
	}
	ew.expirer.BeginEpoch(newest)
	w, err := ew.log.NewWriter(wal.WriterOptions{
		Now:        clocks.NewFrameClock(newest, ew.voter.Clocks.Now, ew.warnOfFrameTimes).Now,
		Epoch:      start.Epoch,
		Codec:      ew.o.WAL.codec(),
		Committed:  ew.commit.LSN,
		OnDurable:  ew.onDurable,
		OnFrame:    ew.phases.ObserveFrame,
		QueueBytes: int(ew.o.Limits.QueueBytes),
		Pace:       framePace,
		Gather:     groupCommitDelay,
		OnError:    func(err error) { ew.runner.Failed(fmt.Errorf("log: %w", err)) },
	})
	if err != nil {
		return 0, err
	}
	ew.current.Store(w)
	rule := replicate.NewCommitRule(ew.o.Name, start.Sync, ew.commit.LSN(), end.LSN+1)
	rule.Durable(ew.log.Durable().LSN)
	ours := func() bool { return ew.fence.Epoch() == start.Epoch && ew.self.Holder() == ew.o.Name }
	if !ew.commit.InstallRule(rule, start.Epoch, ours) {
		return 0, fmt.Errorf("epoch %d: %w: epoch %d is held by %s", start.Epoch, failover.ErrFenced, ew.fence.Epoch(), ew.self.Holder())
	}
	if end == (wal.Position{}) {
		// This is the first epoch of a blank log. Become a data voter before writing the record, or
		// a crash in between would leave a log that no promotion counts. This is safe because a
		// blank log never counts (R11).
		if err := ew.self.SetDataVoter(true); err != nil {
			return 0, err
		}
	}
	final, err := ew.lineage.beginHistory(ctx, start.Epoch)
	if err != nil {
		return 0, err
	}
	if err := ew.settingsWriter.beginEpoch(start.Epoch); err != nil {
		return 0, err
	}
	ew.lease.BeginEpoch(start.Epoch, start.Sync)
	ew.serving.set(start.Epoch)
	ew.voter.SendHeartbeatsNow()
	ew.sender.SetSync(start.Sync)
	// The nodes that granted the epoch may follow now.
	go ew.gossip.ExchangeEpochs(ctx, ew.o.Timeouts().Survey(), nil)
	failpoint.Hit(failpoint.EpochStart)
	lsn, err := w.AppendAll(append([]wal.Record{{Kind: wal.KindEpochStart, Payload: payload}}, carried...))
	if err != nil {
		return 0, err
	}
	last := lsn + wal.LSN(len(carried))
	for {
		changed := ew.commit.Changed()
		if ew.commit.LSN() >= last && ours() {
			if final {
				if err := ew.origin.FinalizeClusterID(); err != nil {
					return 0, err
				}
			}
			if len(users) > 0 {
				ew.forgetKeptUsers()
			}
			// This log now defines the history, even if it was in doubt.
			return lsn, ew.self.SetDataVoter(true)
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return 0, fmt.Errorf("epoch-start record %d is not committed: sync %s: %w", lsn, start.Sync, context.Cause(ctx))
		}
	}
}

// stop closes the log writer, if there is one.
func (ew *epochWriter) stop() error {
	ew.serving.set(0)
	ew.commit.RemoveRule()
	ew.phases.DropInflight()
	w := ew.current.Swap(nil)
	if w == nil {
		return nil
	}
	return w.Close()
}

// onDurable is called by the log writer when the log is synced up to p.
func (ew *epochWriter) onDurable(p wal.Position) {
	ew.commit.UpdateRule(func(r *replicate.CommitRule) { r.Durable(p.LSN) })
}

func (ew *epochWriter) onStandbyAck(standby string, a replicate.Ack) {
	if !a.Counts {
		return
	}
	// A new data directory has forgotten its grants, so it is no part of a majority yet (R16).
	mayVote := ew.members.Get().Incarnations[standby].MayVote(a.Incarnation)
	if mayVote || !ew.majorityLease() {
		ew.confirmer.RecordStored(standby, a.Durable)
	}
	ew.commit.UpdateRule(func(r *replicate.CommitRule) { r.Acked(standby, a.Durable, a.Sync) })
}

func (ew *epochWriter) onAckRetracted(standby string, r replicate.AckRetraction) {
	ew.logger.Warn("standby lost records that it had acked", "standby", standby, "had", r.Had, "has", r.Has, "reason", r.Reason)
	ew.events.Record(events.Repair, "standby lost records that it had acked", slog.String("standby", standby),
		slog.Uint64("had", uint64(r.Had)),
		slog.Uint64("has", uint64(r.Has)), slog.String("reason", r.Reason))
	ew.commit.UpdateRule(func(c *replicate.CommitRule) { c.Forget(standby) })
}

// syncSets returns the recorded sync set and, during a change, the pending one. It returns nil
// while this node has no commit rule.
func syncSets(commit *writes.CommitTracker) (sets []wal.SyncSet) {
	commit.InspectRule(func(r *replicate.CommitRule) {
		current, pending := r.Rule()
		sets = append(sets, current)
		if pending != nil {
			sets = append(sets, *pending)
		}
	})
	return sets
}

// truncateAtTarget quarantines the records after start.Previous (R9) and truncates the log there.
// It returns the records up to CutAt, which the caller must write again. A crash before the
// epoch-start record only leaves a shorter log: the next promotion continues from a longer one, as
// if nothing had been truncated.
func (ew *epochWriter) truncateAtTarget(start wal.EpochStart) ([]wal.Record, error) {
	carried, err := recordsToRewrite(ew.log, start)
	if err != nil {
		return nil, err
	}
	d, err := ew.store.TruncateAt(start.Previous, wal.SaveOptions{Reason: fmt.Sprintf("cut %s by the promotion of "+
		"%s to epoch %d: %s", start.Cut, ew.o.Name, start.Epoch, start.Reason)})
	if err != nil {
		return nil, fmt.Errorf("truncate the history at %s: %w", start.Previous, err)
	}
	ew.logger.Warn("history truncated at the operator's request", "at", start.CutAt, "cut", start.Cut,
		"epoch", start.Epoch, "saved", d.Path, "records", d.Records, "carried", len(carried))
	return carried, nil
}

// recordsToRewrite returns copies of the records between start.Previous and CutAt. They are kept,
// but share a frame with records that are removed.
func recordsToRewrite(log *wal.Log, start wal.EpochStart) (out []wal.Record, err error) {
	if start.CutAt == start.Previous.LSN {
		return nil, nil
	}
	f, err := log.FrameAt(start.CutAt)
	if err != nil {
		return nil, err
	}
	if f.First != start.Previous.LSN+1 || f.Prev != start.Previous.Hash {
		return nil, fmt.Errorf("%w: LSN %d is not in the frame after %s", wal.ErrDiverged, start.CutAt, start.Previous)
	}
	err = f.Each(func(r wal.Record) error {
		if r.LSN <= start.CutAt && r.Kind.Effects() {
			out = append(out, wal.Record{Kind: r.Kind, Payload: append([]byte(nil), r.Payload...)})
		}
		return nil
	})
	return out, err
}

// checkCanServeStream returns an error if this node may not serve a log stream now. A standby that
// has granted the epoch connects immediately, before the other fence replies arrive.
// checkCanServeStream lets it wait briefly, because the epoch needs its ack to start and a refusal
// would cost another round trip.
func (ew *epochWriter) checkCanServeStream(p replicate.StreamPurpose) error {
	if p == replicate.Follow && ew.runner.Role() == failover.RoleCandidate && ew.self.Holder() == ew.o.Name {
		ew.serving.await(ew.fence.Epoch(), servingWait)
	}
	if p == replicate.Follow && ew.serving.epoch() != ew.fence.Epoch() || ew.fence.Epoch() == 0 {
		return fmt.Errorf("node %s is not active: epoch %d is held by %q", ew.o.Name, ew.fence.Epoch(), ew.self.Holder())
	}
	return nil
}

// servingWait is how long a standby is kept waiting for a candidate to start its epoch. The
// standby's own timeout is longer.
const servingWait = 250 * time.Millisecond

// servingEpoch holds the epoch in which this node serves followers, or 0 if it serves none.
type servingEpoch struct {
	current atomic.Uint64
	mu      struct {
		sync.Mutex
		changed chan struct{} // created by await; closed and cleared when current is set
	}
}

func (s *servingEpoch) epoch() wal.Epoch { return wal.Epoch(s.current.Load()) }

func (s *servingEpoch) set(e wal.Epoch) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.current.Store(uint64(e))
	if s.mu.changed != nil {
		close(s.mu.changed)
		s.mu.changed = nil
	}
}

// await returns immediately if the epoch is e. Otherwise it waits for the next change, for at most
// limit.
func (s *servingEpoch) await(e wal.Epoch, limit time.Duration) {
	s.mu.Lock()
	if s.epoch() == e {
		s.mu.Unlock()
		return
	}
	if s.mu.changed == nil {
		s.mu.changed = make(chan struct{})
	}
	changed := s.mu.changed
	s.mu.Unlock()
	late := time.NewTimer(limit)
	defer late.Stop()
	select {
	case <-changed:
	case <-late.C:
	}
}

// warnOfFrameTimes reports that new frames are dated ahead of the agreed time.
func (ew *epochWriter) warnOfFrameTimes(ahead time.Duration) {
	const message = "times in the log are ahead after a clock was corrected; use --to-lsn instead of --to-time for this period"
	until := ew.voter.Clocks.Now().Add(2 * ahead)
	ew.logger.Warn(message, "ahead", ahead.Round(time.Second), "until", until.UTC().Format(time.RFC3339))
}
