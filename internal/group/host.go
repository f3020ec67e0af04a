package group

import (
	"context"
	"fmt"
	"time"

	"repld/failover"
	"repld/internal/group/peers"
	"repld/internal/redis/backend"
	"repld/replicate"
	"repld/wal"
)

// host adapts a Group to failover.Host, through which failover.Runner drives it.
type host struct{ *Group }

var _ failover.Host = host{}

// SurveyAnswer returns this node's answer to a survey. After a grant it also serves as the answer
// to a fence request, because older epochs can no longer change the log.
func (g *Group) SurveyAnswer() failover.Answer {
	a := g.Fence.State().Answer(g.o.Name)
	a.Incarnation = g.node.Identity.Incarnation
	a.Doubt = g.Store.Recovery.Doubt && !a.Voter
	a.Voter = a.Voter && !g.refusedAsReplaced()
	a.Role = g.Runner.Role()
	a.Position = g.Log.Durable()
	a.SetAside = *g.divergedTracker.end.Load()
	a.Committed = g.Commit.LSN()
	a.Applied = g.State.Applied().LSN
	a.Held = g.Hold.Info() != nil
	a.LeaseOf, a.LeaseLeft = g.Voter.OutstandingLease(a.Epoch)
	a.Stateless = g.State.MissingReason()
	a.Seen = g.PeerPositions.All()
	a.Blank = g.Store.Blank()
	a.Members = g.Members.Get().Told()
	a.Disputes = g.Alarms.Get(alarmHistory) != ""
	a.Solo, a.SharedUntil = g.node.Origin.IsSoleMember(), g.node.Origin.Record().SharedUntil
	if id := g.Members.Get().HistoryID(); a.Blank && id != "" {
		a.Earlier = "the group has had data (history " + id + ")"
	}
	return a
}

// Survey implements failover.Host. It also starts a background check of this node's log tail.
// StopFollowing reports any damage.
func (h host) Survey(ctx context.Context) []failover.Answer {
	go func() { _ = h.Scrub.CheckTail(context.WithoutCancel(ctx)) }()
	next := h.nextEpochSyncSet()
	if h.mayStartWithSmallerSyncSet() {
		next.K = 0 // the sync set may shrink, so do not wait for a failed standby
	}
	witnessed := surveyWitnesses(ctx, h.witnesses, h.Voter.Suspected)
	all := h.Peers.Survey(ctx, false, h.surveyOptions(0, next), func(ctx context.Context, peer string) (a failover.Answer, err error) {
		err = h.Peers.Call(ctx, peer, peers.PathSurvey, nil, &a)
		return a, err
	})
	witnesses := witnessed() // first, because a blank node learns the history id from them
	own := h.SurveyAnswer()
	if own.Blank && own.Earlier == "" {
		own.Earlier = h.blankStartBlocker(ctx)
	}
	all = append(append(all, own), witnesses...)
	return refreshStaleAnswers(ctx, h.Peers, all, h.o.Name, h.SurveyAnswer)
}

// surveyOptions returns options that let a survey finish without the suspected nodes if rule R5 is
// met without them. The token is not known here, so the stricter rule for private token stores
// applies.
func (h host) surveyOptions(fenced wal.Epoch, next wal.SyncSet) peers.SurveyOptions {
	return peers.SurveyOptions{Suspected: h.Voter.Suspected, Enough: func(answers []failover.Answer) bool {
		return failover.Decide(failover.DecisionInput{
			Candidate: h.o.Name, Nodes: h.dataNodes(), Answers: append(answers, h.SurveyAnswer()), Next: next, Fenced: fenced,
		}).Allowed
	}}
}

// StopFollowing implements failover.Host.
func (h host) StopFollowing(ctx context.Context) error {
	if err := h.Follower.stop(ctx); err != nil {
		return err
	}
	return h.Scrub.CheckTail(ctx)
}

// FencePeers implements failover.Host.
func (h host) FencePeers(ctx context.Context, epoch wal.Epoch, candidate string, next wal.SyncSet) []failover.Answer {
	h.Guard.Clear() // a node promoted during an earlier pause would not grant this epoch
	witnessed := surveyWitnesses(ctx, h.witnesses, h.Voter.Suspected)
	all := h.Peers.Survey(ctx, true, h.surveyOptions(epoch, next), func(ctx context.Context, peer string) (a failover.Answer, err error) {
		err = h.Peers.Call(ctx, peer, peers.PathFence, peers.FenceRequest{Epoch: epoch, Candidate: candidate, Sync: next}, &a)
		return a, err
	})
	h.Members.MergeAnswers(all)
	for _, a := range all {
		if h.Sender.Compare(a.Node, a.Position) != nil {
			// This node is about to stop. Omit its own answer, so that it cannot start the epoch
			// meanwhile, even with data loss allowed.
			return witnessed()
		}
	}
	all = append(all, h.SurveyAnswer())
	h.Lease.OnEpochGranted(epoch, candidate, all)
	return append(all, witnessed()...)
}

// FastForward implements failover.Host.
func (h host) FastForward(ctx context.Context, from string, to wal.Position, progress func(string)) error {
	stream, err := h.Peers.Mesh.Open(ctx, from, peers.StreamLog, h.o.Group)
	if err != nil {
		return err
	}
	defer stream.Close()
	start := h.Log.Durable().LSN
	done := make(chan error, 1)
	go func() { done <- h.Receiver.Run(ctx, stream, from, replicate.FastForward, to) }()
	last := start
	tick := time.NewTicker(500 * time.Millisecond)
	defer tick.Stop()
	for {
		select {
		case err := <-done:
			h.StreamEnded(err)
			return err
		case <-tick.C:
			if at := h.Log.Durable().LSN; at != last {
				last = at
				progress(fmt.Sprintf("fast-forward from %s: lsn %d of %d", from, at, to.LSN))
			}
		}
	}
}

// StartEpoch implements failover.Host.
func (h host) StartEpoch(ctx context.Context, start wal.EpochStart) (wal.LSN, error) {
	return h.startEpoch(ctx, start)
}

// Replay implements failover.Host. It applies the whole log, ignoring the delay of a lagged
// standby.
func (h host) Replay(ctx context.Context, progress func(string)) error {
	h.Store.Applier.SkipDelay(true)
	target := h.Commit.LSN()
	from, began := h.State.Applied().LSN, time.Now()
	last := from
	tick := time.NewTicker(200 * time.Millisecond)
	defer tick.Stop()
	done := make(chan struct{})
	h.Store.Applier.NotifyWhenApplied(target, done)
	for {
		select {
		case <-done:
			h.replayDuration.Store(int64(time.Since(began)))
			if err := h.leases.waitForOlderLeases(ctx); err != nil {
				return err
			}
			h.Gate.resource.acquire(ctx)
			return nil
		case <-ctx.Done():
			return fmt.Errorf("replayed to lsn %d of %d: %w", h.State.Applied().LSN, target, context.Cause(ctx))
		case <-tick.C:
			at := h.State.Applied().LSN
			if at == last {
				continue // report only real progress, because it extends the timeout
			}
			last = at
			rate := float64(at-from) / time.Since(began).Seconds()
			progress(fmt.Sprintf("replay: lsn %d of %d, %.0f records/s", at, target, rate))
		}
	}
}

// OpenClients implements failover.Host.
func (h host) OpenClients(epoch wal.Epoch) {
	st, err := h.State.Acquire()
	if err != nil {
		h.node.Fail(err)
		return
	}
	overlay := h.format.newEvaluator(st, h.Log)
	h.State.Release()
	w := h.writer.Load()
	if w == nil || h.Fence.Epoch() != epoch || h.Holder() != h.o.Name {
		return // a higher epoch has arrived; the runner learns of it next
	}
	h.Seq.StartEpoch(w, epoch, overlay, h.Log.End().LSN)
	h.Gate.openedEpoch.Store(uint64(epoch))
	h.notifier.becameActive()
	h.importer.OnPromoted()
	h.o.Observer.Opened(epoch, h.Log)
	h.Gate.open.Store(true)
	h.Seq.AdmitWrites()
	h.Roles.RoleChanged()
	if h.Fence.Epoch() != epoch {
		// The epoch advanced after the check above, and onEpochAdvanced may have found the gate
		// still closed.
		h.RejectWrites(backend.ReadOnlyError(h.Fence.Epoch(), h.Holder()))
	}
}

// CloseClients implements failover.Host.
func (h host) CloseClients(reason string) {
	h.RejectWrites(backend.ReadOnlyError(h.Fence.Epoch(), h.RemoteEpochHolder()))
}

// PauseWrites implements failover.Host.
func (h host) PauseWrites() { h.Seq.Pause() }

// ResumeWrites implements failover.Host.
func (h host) ResumeWrites() { h.Seq.AdmitWrites() }

// Drain implements failover.Host.
func (h host) Drain(ctx context.Context, to string) (wal.Position, error) {
	ctx, cancel := h.Handover.CancelOnSuspicion(ctx, to)
	defer cancel()
	for {
		changed := h.Commit.Changed()
		end := h.Log.Durable()
		if h.Seq.Idle() && h.Log.End() == end && h.Commit.LSN() >= end.LSN && h.standbyDurableLSN(to) >= end.LSN {
			return end, nil
		}
		// The last condition can become true without a commit, so poll as well.
		again := time.NewTimer(500 * time.Microsecond)
		select {
		case <-changed:
		case <-again.C:
		case <-ctx.Done():
			again.Stop()
			return end, fmt.Errorf("drain: end %s, committed %d, %s has %d: %w", end, h.Commit.LSN(), to, h.standbyDurableLSN(to), context.Cause(ctx))
		}
		again.Stop()
	}
}

// standbyDurableLSN returns the last known durable LSN of a standby, or 0 if it is not connected.
func (g *Group) standbyDurableLSN(standby string) wal.LSN {
	for _, s := range g.Sender.Standbys() {
		if s.Name == standby && s.Purpose == replicate.Follow {
			return s.Durable
		}
	}
	return 0
}

// HandOver implements failover.Host.
func (h host) HandOver(ctx context.Context, to string, at wal.Position, reason string) (wal.Epoch, error) {
	ctx, cancel := h.Handover.CancelOnSuspicion(ctx, to)
	defer cancel()
	var r peers.TakeOverResponse
	err := h.Peers.Call(ctx, to, peers.PathTakeOver, peers.TakeOverRequest{Position: at, Reason: reason}, &r)
	return r.Epoch, err
}

// StopWriter implements failover.Host.
func (h host) StopWriter(ctx context.Context) error {
	done := make(chan error, 1)
	go func() { done <- h.stopWriter() }()
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return fmt.Errorf("log writer did not stop: %w", context.Cause(ctx))
	}
}

// Follow implements failover.Host.
func (h host) Follow(holder string, epoch wal.Epoch) {
	if holder == "" {
		holder = h.RemoteEpochHolder() // the attempt changed nothing, so keep the previous source
	}
	h.Store.Applier.SkipDelay(false)
	h.Seq.SetRefusalError(backend.ReadOnlyError(epoch, holder))
	h.Follower.follow(holder)
}

// Exit implements failover.Host.
func (h host) Exit(err error) { h.node.Fail(err) }

// RemoteEpochHolder returns the holder of the epoch, or "" if that is this node.
func (g *Group) RemoteEpochHolder() string {
	if h := g.Holder(); h != g.o.Name {
		return h
	}
	return ""
}

// Role returns this node's role in the group.
func (g *Group) Role() failover.Role { return g.Runner.Role() }

// IsOnHold reports whether an operator has put this node on hold.
func (g *Group) IsOnHold() bool { return g.Hold.Info() != nil }

// IsFollowing reports whether this node is a standby that receives the log.
func (g *Group) IsFollowing() bool { return !g.Active() && g.Receiver.Status().Running }
