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
	"repld/internal/redis/backend"
	"repld/replicate"
	"repld/wal"
)

// stale is a peer's word that it knows a newer epoch (R15).
func (g *Group) stale(e wal.Epoch, holder string) {
	go g.observe("", peers.NodeState{Epoch: e, Holder: holder})
}

// setBack ends an active that has lost records of its own epoch. What it wrote since may reach further than they do, so its log counts no more (R11).
func (g *Group) setBack(why error) { g.node.Fail(errors.Join(why, g.SetVoter(false))) }

// StreamEnded looks at why following ended: it may carry a newer epoch.
func (g *Group) StreamEnded(err error) {
	var stale *replicate.StaleEpochError
	if errors.As(err, &stale) && stale.Ours {
		g.observe("", peers.NodeState{Epoch: stale.Epoch, Holder: stale.Holder})
	}
	switch {
	case errors.Is(err, wal.ErrNotSaved):
		g.Alarms.Raise(alarmAside, fmt.Sprintf("this node cannot replicate from %s: its log has diverged records that cannot be quarantined (%v); free up disk space", g.Follower.Target(), err))
	case errors.Is(err, wal.ErrFailed):
		g.node.Fail(fmt.Errorf("log: %w", err))
	case errors.Is(err, failover.ErrFailed):
		g.node.Fail(fmt.Errorf("epoch file: %w", err))
	}
}

// alarmConflict begins the names of alarms about nodes that obey another holder of this node's epoch.
const alarmConflict = "epoch-conflict "

// observe takes note of an epoch that somebody named; from is the node that obeys it, if that is who named it.
func (g *Group) observe(from string, s peers.NodeState) {
	if s.Epoch == 0 || s.Holder == "" {
		return
	}
	if s.Holder == g.o.Name && s.Epoch == g.Fence.Epoch() && !g.Token.Shared() {
		s.Sync = wal.SyncSet{} // the holder stores a new sync set only when enough members have it (R6)
	}
	err := g.Fence.Observe(s.Epoch, s.Holder, s.Sync)
	conflict := alarmConflict + from
	if from != "" && !errors.Is(err, failover.ErrConflict) {
		g.Alarms.Clear(conflict)
	}
	switch {
	case errors.Is(err, failover.ErrConflict):
		// Two nodes were promoted at the same time. If the one that this node granted the epoch lost, and the other one really serves it, that one accepts a follower.
		rival := g.Holder()
		if rival == from && s.Holder != from {
			g.gaveUp.Store(&peers.NodeState{Epoch: s.Epoch, Holder: rival})
		}
		if g.hasGivenUp(s.Epoch, rival) && g.Runner.Role() == failover.RoleStandby {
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

// hasGivenUp reports whether rival, which was granted e here, will never write in it: it is this node, which decides that by its role, or it has said that it obeys another holder of e.
func (g *Group) hasGivenUp(e wal.Epoch, rival string) bool {
	s := g.gaveUp.Load()
	return rival == g.o.Name || s != nil && s.Epoch == e && s.Holder == rival
}

// epochRose is called while the fence persists a higher epoch, before anybody is told of it (R3): from its return on nothing of an older epoch
// is committed or acked by this node.
func (g *Group) epochRose(e wal.Epoch, holder string) {
	g.Follower.follow("") // a stream of the older epoch ends; the runner says whom to follow now
	g.Alarms.ClearAll(alarmConflict)
	if holder == g.o.Name && g.writer.Load() == nil {
		return // a candidate's own grant; a node that writes hears of one only if it was set back with its memory
	}
	g.serving.set(0)
	g.Gate.shut() // before the broadcast of stop, for those who wait for acks
	g.Commit.Stop()
	g.Shut(backend.ReadOnly(e, g.OtherHolder()))
	g.Sender.DropAll(fmt.Sprintf("epoch %d is held by %s", e, holder))
	g.Runner.HigherEpoch(e, holder)
}

// Shut refuses writes from now on and answers those in flight as unknown (R13).
func (g *Group) Shut(refusal error) {
	g.Gate.shut()
	g.Seq.Stop(refusal)
}

// mayServe says whether this node may serve a log stream now. A standby that granted this node its epoch is here at once, before the other answers to the fence: it is
// kept waiting for a moment, because its ack is what the epoch begins with, and a refusal costs another round.
func (g *Group) mayServe(p replicate.Purpose) error {
	if p == replicate.Follow && g.Runner.Role() == failover.RoleCandidate && g.Holder() == g.o.Name {
		g.serving.await(g.Fence.Epoch(), servingWait)
	}
	if p == replicate.Follow && g.serving.epoch() != g.Fence.Epoch() || g.Fence.Epoch() == 0 {
		return fmt.Errorf("node %s is not active: epoch %d is held by %q", g.o.Name, g.Fence.Epoch(), g.Holder())
	}
	return nil
}

// servingWait is how long a standby waits for a candidate to begin its epoch. Its own patience is longer.
const servingWait = 250 * time.Millisecond

// serving is the epoch in which this node serves followers, 0 for none.
type serving struct {
	now atomic.Uint64
	mu  struct {
		sync.Mutex
		changed chan struct{} // closed and forgotten when now changes; made by await
	}
}

func (s *serving) epoch() wal.Epoch { return wal.Epoch(s.now.Load()) }

func (s *serving) set(e wal.Epoch) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.now.Store(uint64(e))
	if s.mu.changed != nil {
		close(s.mu.changed)
		s.mu.changed = nil
	}
}

// await waits until the epoch is e or changes otherwise, for at most limit.
func (s *serving) await(e wal.Epoch, limit time.Duration) {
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

// SetVoter persists whether this node's log counts (R11). Becoming a voter settles a doubt about a damaged tail.
func (g *Group) SetVoter(v bool) error {
	if v {
		if err := g.Log.SettleDoubt(); err != nil {
			return err
		}
	}
	return g.Fence.SetVoter(v)
}

// framePace is how long a frame may wait for the one before it to be committed. Beyond that, standbys are far away and frames overlap.
const framePace = time.Millisecond

// frameGather is how long a frame may wait for clients that were answered with the one before it.
const frameGather = 200 * time.Microsecond

// startEpoch starts the log writer and waits until the epoch-start record is committed (R5).
func (g *Group) startEpoch(ctx context.Context, start wal.EpochStart) (wal.LSN, error) {
	var carried []wal.Record
	if start.CutAt != 0 {
		var err error
		if carried, err = g.cutLog(start); err != nil {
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
		newest = time.Time{} // the log begins here
	}
	g.expirer.Begin(newest)
	w, err := g.Log.NewWriter(wal.WriterOptions{
		Now:   clocks.NewFrameTime(newest, g.Voter.Clocks.Now).Now,
		Epoch: start.Epoch, Codec: g.o.Codec, Committed: g.Commit.LSN, OnDurable: g.durable, OnFrame: g.phases.Frame, QueueBytes: g.o.QueueBytes, Pace: framePace, Gather: frameGather,
		OnError: func(err error) { g.Runner.Failed(fmt.Errorf("log: %w", err)) },
	})
	if err != nil {
		return 0, err
	}
	g.writer.Store(w)
	rule := replicate.NewCommitRule(g.o.Name, start.Sync, g.Commit.LSN(), end.LSN+1)
	rule.Durable(g.Log.Durable().LSN)
	ours := func() bool { return g.Fence.Epoch() == start.Epoch && g.Holder() == g.o.Name }
	if !g.Commit.Start(rule, start.Epoch, ours) {
		return 0, fmt.Errorf("epoch %d: %w: epoch %d is held by %s", start.Epoch, failover.ErrFenced, g.Fence.Epoch(), g.Holder())
	}
	if end == (wal.Position{}) {
		// The first epoch of a blank log: a crash between the record and this would leave a log that nobody counts. A blank one never counts (R11).
		if err := g.SetVoter(true); err != nil {
			return 0, err
		}
	}
	final, err := g.beginHistory(ctx, start.Epoch)
	if err != nil {
		return 0, err
	}
	if err := g.terms.begin(start.Epoch); err != nil {
		return 0, err
	}
	g.Lease.Begin(start.Epoch, start.Sync)
	g.serving.set(start.Epoch)
	g.Voter.Kick()
	g.Sender.SetSync(start.Sync)
	go g.Gossip.AskEpochs(ctx, peers.AskTimeout, nil) // those who granted the epoch may follow now
	failpoint.Hit(failpoint.EpochStart)
	lsn, err := w.AppendAll(append([]wal.Record{{Kind: wal.KindEpochStart, Payload: payload}}, carried...))
	if err != nil {
		return 0, err
	}
	last := lsn + wal.LSN(len(carried))
	for {
		changed := g.Commit.Wait()
		if g.Commit.LSN() >= last && ours() {
			if final {
				if err := g.node.Origin.Finalize(); err != nil {
					return 0, err
				}
			}
			return lsn, g.SetVoter(true) // this log is the history now, whatever was in doubt
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return 0, fmt.Errorf("epoch-start record %d is not committed: sync %s: %w", lsn, start.Sync, context.Cause(ctx))
		}
	}
}

// stopWriter ends the log writer, if there is one.
func (g *Group) stopWriter() error {
	g.serving.set(0)
	g.Commit.Stop()
	g.phases.Forget()
	w := g.writer.Swap(nil)
	if w == nil {
		return nil
	}
	return w.Close()
}

// replicateFence is failover's fence in the words of replicate.
type replicateFence struct {
	f      *failover.Fence
	gaveUp func(e wal.Epoch, rival string) bool
}

func (r replicateFence) Epoch() wal.Epoch { return r.f.Epoch() }

func (r replicateFence) Holder() string { return r.f.Holder() }

// Observe implements replicate.Fence. It is called for the word of whoever serves its log in epoch e, while this node follows or, as the candidate of its
// own epoch, fast-forwards.
func (r replicateFence) Observe(e wal.Epoch, holder string, sync wal.SyncSet) error {
	err := r.f.Accept(e, holder, func(rival string) bool { return r.gaveUp(e, rival) }, sync)
	var stale *failover.StaleEpochError
	if errors.As(err, &stale) {
		return &replicate.StaleEpochError{Epoch: stale.Epoch, Holder: stale.Holder}
	}
	return err
}
