package group

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"repld/failover"
	"repld/internal/base/failpoint"
	"repld/internal/group/clocks"
	"repld/internal/group/peers"
	"repld/internal/group/store"
	"repld/internal/redis/backend"
	"repld/replicate"
	"repld/wal"
)

// onStaleEpoch is called when a peer reports a newer epoch (R15).
func (g *Group) onStaleEpoch(e wal.Epoch, holder string) {
	go g.observeEpoch("", peers.NodeState{Epoch: e, Holder: holder})
}

// onVMRollback stops an active that has lost records of its own epoch, as after a VM rollback. Its
// newer writes may extend past the lost records, so the node also ceases to be a data voter (R11).
func (g *Group) onVMRollback(why error) { g.node.Fail(errors.Join(why, g.SetDataVoter(false))) }

// StreamEnded handles the error that ended a log stream. The error may carry a newer epoch.
func (g *Group) StreamEnded(err error) {
	var stale *replicate.StaleEpochError
	if errors.As(err, &stale) && stale.Ours {
		g.observeEpoch("", peers.NodeState{Epoch: stale.Epoch, Holder: stale.Holder})
	}
	switch {
	case errors.Is(err, store.ErrHeld):
		g.Hold.onStateKept(g.Fence.Epoch())
	case isSeedingFailure(err):
		g.seeder.FailRequest(err)
	case errors.Is(err, wal.ErrNotSaved):
		g.Alarms.Raise(alarmDivergedNoSpace, fmt.Sprintf("this node cannot replicate from %s: its log has diverged records that cannot be quarantined (%v); free up disk space", g.Follower.Target(), err))
	case errors.Is(err, wal.ErrFailed):
		g.node.Fail(fmt.Errorf("log: %w", err))
	case errors.Is(err, failover.ErrFailed):
		g.node.Fail(fmt.Errorf("epoch file: %w", err))
	}
}

// alarmConflict is the name prefix of alarms about nodes that recognize a different holder of this
// node's epoch.
const alarmConflict = "epoch-conflict "

// observeEpoch records an epoch learned from another node. If a node reported the epoch as its own,
// from is that node; otherwise from is empty.
func (g *Group) observeEpoch(from string, s peers.NodeState) {
	if s.Epoch == 0 || s.Holder == "" {
		return
	}
	if s.Holder == g.o.Name && s.Epoch == g.Fence.Epoch() && !g.Token.Shared() {
		// The holder stores a new sync set only when enough members have it (R6).
		s.Sync = wal.SyncSet{}
	}
	err := g.Fence.Observe(s.Epoch, s.Holder, s.Sync)
	conflict := alarmConflict + from
	if from != "" && !errors.Is(err, failover.ErrConflict) {
		g.Alarms.Clear(conflict)
	}
	switch {
	case errors.Is(err, failover.ErrConflict):
		// Two nodes were promoted concurrently. If the one that this node granted the epoch to has
		// lost, try the other one: it accepts a follower only if it really serves the epoch.
		rival := g.Holder()
		if rival == from && s.Holder != from {
			g.conceded.Store(&peers.NodeState{Epoch: s.Epoch, Holder: rival})
		}
		if g.rivalConcededEpoch(s.Epoch, rival) && g.Runner.Role() == failover.RoleStandby {
			g.Follower.follow(s.Holder)
		} else if g.Active() && from != "" {
			g.Alarms.Raise(conflict, fmt.Sprintf("%s recognizes %s as the active of epoch %d, which this node holds; if this persists, run replctl demote and replctl promote on this node to start a new epoch", from, s.Holder, s.Epoch))
		}
	case errors.Is(err, failover.ErrFailed):
		g.node.Fail(fmt.Errorf("epoch file: %w", err))
	case err != nil && !errors.Is(err, failover.ErrStaleEpoch):
		g.logger.Warn("failed to record epoch", "epoch", s.Epoch, "holder", s.Holder, "error", err)
	}
}

// rivalConcededEpoch reports whether rival, to which this node granted epoch e, will never write in
// e. That is so if rival is this node, whose role decides the matter, or if rival has reported that
// it recognizes another holder of e.
func (g *Group) rivalConcededEpoch(e wal.Epoch, rival string) bool {
	s := g.conceded.Load()
	return rival == g.o.Name || s != nil && s.Epoch == e && s.Holder == rival
}

// onEpochAdvanced is called while the fence persists a higher epoch, before any other node is
// notified (R3). After it returns, this node commits and acknowledges nothing from an older epoch.
func (g *Group) onEpochAdvanced(e wal.Epoch, holder string) {
	g.Follower.follow("") // end the old epoch's stream; the runner picks the next source
	g.Alarms.ClearPrefix(alarmConflict)
	if holder == g.o.Name && g.writer.Load() == nil {
		// This is a candidate's own grant. A node that is writing sees such a grant only after a VM
		// rollback that included its memory.
		return
	}
	g.serving.set(0)
	g.Gate.close() // must happen before Stop wakes the callers that wait for acks
	g.Commit.RemoveRule()
	g.RejectWrites(backend.ReadOnlyError(e, g.RemoteEpochHolder()))
	g.Sender.DropAll(fmt.Sprintf("epoch %d is held by %s", e, holder))
	g.Runner.HigherEpoch(e, holder)
}

// RejectWrites rejects new writes with refusal and reports an unknown outcome for those in flight
// (R13).
func (g *Group) RejectWrites(refusal error) {
	g.Gate.close()
	g.Seq.Stop(refusal)
}

// checkCanServeStream returns an error if this node may not serve a log stream now. A standby that
// has granted the epoch connects immediately, before the other fence replies arrive.
// checkCanServeStream lets it wait briefly, because the epoch needs its ack to start and a refusal
// would cost another round trip.
func (g *Group) checkCanServeStream(p replicate.StreamPurpose) error {
	if p == replicate.Follow && g.Runner.Role() == failover.RoleCandidate && g.Holder() == g.o.Name {
		g.serving.await(g.Fence.Epoch(), servingWait)
	}
	if p == replicate.Follow && g.serving.epoch() != g.Fence.Epoch() || g.Fence.Epoch() == 0 {
		return fmt.Errorf("node %s is not active: epoch %d is held by %q", g.o.Name, g.Fence.Epoch(), g.Holder())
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

// SetDataVoter persists whether this node is a data voter, that is, whether its log counts in
// commits and promotions (R11). Becoming one also clears the marker left by a damaged log tail.
func (g *Group) SetDataVoter(v bool) error {
	if v {
		if err := g.Log.SettleDoubt(); err != nil {
			return err
		}
	}
	return g.Fence.SetVoter(v)
}

// framePace is how long a frame may wait for the previous frame to commit. If that takes longer,
// the standbys are far away and frames are pipelined.
const framePace = time.Millisecond

// groupCommitDelay is how long a frame may wait for more writes from the clients that the previous
// frame answered.
const groupCommitDelay = 200 * time.Microsecond

// startEpoch starts the log writer and waits until the epoch-start record is committed (R5).
func (g *Group) startEpoch(ctx context.Context, start wal.EpochStart) (wal.LSN, error) {
	var carried []wal.Record
	if start.CutAt != 0 {
		var err error
		if carried, err = g.truncateAtTarget(start); err != nil {
			return 0, err
		}
		start.Carried = uint64(len(carried))
	}
	payload, err := json.Marshal(start)
	if err != nil {
		return 0, err
	}
	end := g.Log.End()
	newest, err := g.Log.TimeOf(end.LSN)
	if err != nil {
		newest = time.Time{} // the log has no frame yet
	}
	g.expirer.BeginEpoch(newest)
	w, err := g.Log.NewWriter(wal.WriterOptions{
		Now:   clocks.NewFrameClock(newest, g.Voter.Clocks.Now).Now,
		Epoch: start.Epoch, Codec: g.o.WAL.codec(), Committed: g.Commit.LSN, OnDurable: g.onDurable, OnFrame: g.phases.ObserveFrame, QueueBytes: int(g.o.Limits.QueueBytes), Pace: framePace, Gather: groupCommitDelay,
		OnError: func(err error) { g.Runner.Failed(fmt.Errorf("log: %w", err)) },
	})
	if err != nil {
		return 0, err
	}
	g.writer.Store(w)
	rule := replicate.NewCommitRule(g.o.Name, start.Sync, g.Commit.LSN(), end.LSN+1)
	rule.Durable(g.Log.Durable().LSN)
	ours := func() bool { return g.Fence.Epoch() == start.Epoch && g.Holder() == g.o.Name }
	if !g.Commit.InstallRule(rule, start.Epoch, ours) {
		return 0, fmt.Errorf("epoch %d: %w: epoch %d is held by %s", start.Epoch, failover.ErrFenced, g.Fence.Epoch(), g.Holder())
	}
	if end == (wal.Position{}) {
		// This is the first epoch of a blank log. Become a data voter before writing the record, or
		// a crash in between would leave a log that no promotion counts. This is safe because a
		// blank log never counts (R11).
		if err := g.SetDataVoter(true); err != nil {
			return 0, err
		}
	}
	final, err := g.beginHistory(ctx, start.Epoch)
	if err != nil {
		return 0, err
	}
	if err := g.settingsWriter.beginEpoch(start.Epoch); err != nil {
		return 0, err
	}
	g.Lease.BeginEpoch(start.Epoch, start.Sync)
	g.serving.set(start.Epoch)
	g.Voter.SendHeartbeatsNow()
	g.Sender.SetSync(start.Sync)
	// The nodes that granted the epoch may follow now.
	go g.Gossip.ExchangeEpochs(ctx, peers.SurveyTimeout, nil)
	failpoint.Hit(failpoint.EpochStart)
	lsn, err := w.AppendAll(append([]wal.Record{{Kind: wal.KindEpochStart, Payload: payload}}, carried...))
	if err != nil {
		return 0, err
	}
	last := lsn + wal.LSN(len(carried))
	for {
		changed := g.Commit.Changed()
		if g.Commit.LSN() >= last && ours() {
			if final {
				if err := g.node.Origin.FinalizeClusterID(); err != nil {
					return 0, err
				}
			}
			// This log now defines the history, even if it was in doubt.
			return lsn, g.SetDataVoter(true)
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return 0, fmt.Errorf("epoch-start record %d is not committed: sync %s: %w", lsn, start.Sync, context.Cause(ctx))
		}
	}
}

// stopWriter closes the log writer, if there is one.
func (g *Group) stopWriter() error {
	g.serving.set(0)
	g.Commit.RemoveRule()
	g.phases.DropInflight()
	w := g.writer.Swap(nil)
	if w == nil {
		return nil
	}
	return w.Close()
}

// replicateFence adapts failover.Fence to the replicate.Fence interface.
type replicateFence struct {
	f        *failover.Fence
	conceded func(e wal.Epoch, rival string) bool
}

func (r replicateFence) Epoch() wal.Epoch { return r.f.Epoch() }

func (r replicateFence) Holder() string { return r.f.Holder() }

// Observe implements replicate.Fence. It is called with the epoch that the source of a log stream
// reports, while this node follows that source or fast-forwards from it as a candidate.
func (r replicateFence) Observe(e wal.Epoch, holder string, sync wal.SyncSet) error {
	err := r.f.Accept(e, holder, func(rival string) bool { return r.conceded(e, rival) }, sync)
	var stale *failover.StaleEpochError
	if errors.As(err, &stale) {
		return &replicate.StaleEpochError{Epoch: stale.Epoch, Holder: stale.Holder}
	}
	return err
}
