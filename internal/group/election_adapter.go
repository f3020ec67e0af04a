package group

import (
	"cmp"
	"context"
	"log/slog"
	"time"

	"repld/failover"
	"repld/internal/group/election"
	"repld/internal/group/healthcheck"
	"repld/internal/group/heartbeat"
	"repld/internal/group/peers"
	"repld/internal/operate/admin"
	"repld/internal/operate/events"
	"repld/replicate"
	"repld/wal"
)

// initFailover creates the group's lease, voter and related components. It starts no goroutines.
func (g *Group) initFailover(mesh *replicate.Mesh) error {
	o, f := g.o, &g.o.Failover
	clock := o.Clock
	g.probe = healthcheck.New(o.Probe, g.logger)
	g.Maintenance = &maintenance{node: o.Name, changed: g.maintenanceChanged, logger: g.logger}
	if err := g.Maintenance.Open(o.FS, g.dir); err != nil {
		return err
	}
	if err := g.PeerPositions.Open(o.FS, g.dir, g.logger); err != nil {
		return err
	}
	g.Lease = election.NewLease(failover.LeaseOptions{
		Voters: o.PeerNames(), Majority: g.leaseNeedsMajority(), Length: failover.Mono(f.Lease), Margin: election.LeaseMargin(f.Lease),
	}, clock, func() election.LeaseSettings {
		return election.LeaseSettings{Majority: g.leaseNeedsMajority(), Voters: g.Members.Get().Voting(o.PeerNames()), Away: g.quorum.excludedVoters(), Sets: g.syncSets()}
	})
	b := &electionAdapter{Group: g}
	voter := o.VoterOptions(mesh, b, g.logger)
	voter.Clocks, voter.Candidate, voter.Foreign = g.clocks, b, g.node.Origin.IsForeignHeartbeat
	v, err := election.New(voter)
	if err != nil {
		return err
	}
	g.Voter = v
	g.Roster.EnableQuiescing(o.activity, v.LastAlive)
	g.prePromote = &prePromoteHook{hooks: g.hooks, fence: g.Fence, log: g.Log, active: g.Active}
	g.autoPromoter = &autoPromoter{o: o, mayShrink: g.mayStartWithSmallerSyncSet, hook: g.prePromote, runner: g.Runner, voter: v, log: g.Log, logger: g.logger}
	g.leases = &leasePolicy{o: o, lease: g.Lease, voter: v, fence: g.Fence, runner: g.Runner, active: g.Active, majorityLease: g.leaseNeedsMajority, lossAllowed: &g.autoPromoter.lossAllowed, logger: g.logger}
	g.membership = g.newMembershipManager()
	g.settingsWriter = &settingsWriter{
		o: o, members: g.Members, lease: g.Lease, voter: v, maintenance: g.Maintenance, fence: g.Fence, active: g.Active, propagation: g.membership.Propagation, alarms: g.Alarms,
	}
	g.Runner.Subscribe(func(failover.RoleChange) { v.SendHeartbeatsNow() })
	return nil
}

// maintenanceChanged propagates a change of maintenance mode to the lease and the heartbeats.
func (g *Group) maintenanceChanged(on bool) {
	// In maintenance, the operator ensures that no other node serves.
	g.settingsWriter.retireFormerVoters(on)
	g.Lease.ReloadSettings()
	g.Voter.SendHeartbeatsNow()
}

// leaseNeedsMajority reports whether the lease needs a majority of the voters, which it does
// whenever they may elect a new active.
func (g *Group) leaseNeedsMajority() bool {
	return g.o.autoFailover() && !g.Maintenance.Get().On
}

// electionAdapter adapts a Group to the interfaces that election.Voter uses.
type electionAdapter struct {
	*Group
	trafficSeen time.Time // owned by the voter's goroutine
}

var (
	_ election.Node      = (*electionAdapter)(nil)
	_ election.Candidate = (*electionAdapter)(nil)
)

// CurrentEpoch implements election.Node.
func (b *electionAdapter) CurrentEpoch() (wal.Epoch, string) {
	st := b.Fence.State()
	return st.Epoch(), st.Holder()
}

// OnSuspected implements election.Node.
func (b *electionAdapter) OnSuspected(peer string, proof bool) {
	RaftFailureNotifier(b.Raft)(peer, proof)
}

// HasLease implements election.Candidate.
func (b *electionAdapter) HasLease() bool { return b.leases.healthy() }

// CanQuiesce implements election.Candidate.
func (b *electionAdapter) CanQuiesce() bool { return b.Gossip.peersAgreeOnEpoch() }

// Self implements election.Node.
func (b *electionAdapter) Self() failover.Self { return b.heartbeatState() }

// heartbeatState returns the state that this node reports in each heartbeat.
func (g *Group) heartbeatState() failover.Self {
	st := g.Fence.State()
	role := g.Runner.Role()
	if g.stopping.Load() {
		role = failover.RoleStandby // a stopping node will not accept writes again
	}
	durable := g.Log.Durable()
	return failover.Self{
		Beat: failover.Beat{
			Node: g.o.Name, Inc: g.node.Identity.Incarnation, Role: role, Epoch: st.Epoch(), Holder: st.Holder(), Sync: st.Sync(), Position: durable, End: max(durable.LSN, g.Commit.LSN()),
			Voter: st.Voter, Blank: durable == (wal.Position{}) && g.Log.Start() == (wal.Position{}), Lagged: g.o.Mode == ModeLagged, Held: g.Hold.Info() != nil, Unfit: cmp.Or(admin.ValueOrZero(g.blockers.hookProblem.Load()), g.State.MissingReason()),
			Priority: g.o.Failover.Priority, Zone: g.o.Failover.Zone, Sick: g.probe.Failure(), Full: g.Seq.DiskFull(), Paused: g.Maintenance.Get(), Linked: peers.ConnectedPeers(g.Peers.Mesh), Members: g.Members.Get(),
			Delay: failover.Mono(g.o.ApplyDelay), Service: g.o.Service(), Limited: st.Holder() != g.o.Name && g.lacksActiveService(),
			Prefers: g.Members.Get().Preferred(g.o.Failover.Preferred),
		},
		Seen: g.autoPromoter.knownLag.ActiveEndLSN(),
		Away: g.quorum.excludedVoters(),
	}
}

// OnHeartbeat implements election.Node. It persists a newer epoch before the heartbeat is answered
// (R3), adopts the peer's maintenance mode, and records the active's log position.
func (g *electionAdapter) OnHeartbeat(b failover.Beat) {
	if b.Epoch > g.Fence.Epoch() {
		g.observeEpoch("", peers.NodeState{Epoch: b.Epoch, Holder: b.Holder, Sync: b.Sync})
	}
	g.Members.MergeHeartbeat(b)
	g.PeerPositions.Observe(b)
	g.Maintenance.adopt(b.Paused)
	if b.Role == failover.RoleActive && b.Epoch == g.Fence.Epoch() {
		g.autoPromoter.activeService.Store(b.Service)
		g.autoPromoter.knownLag.Observe(b.End, g.Log.Durable().LSN, g.o.Clock())
	}
}

// OnAck implements election.Node.
func (g *electionAdapter) OnAck(peer string, a heartbeat.Ack, sent failover.Mono) {
	g.Voter.Clocks.UpdateAlarm(g.Alarms, g.o.Name)
	if a.Epoch > g.Fence.Epoch() {
		g.observeEpoch("", peers.NodeState{Epoch: a.Epoch, Holder: a.Holder})
	}
	if a.Supports {
		g.Lease.RecordAck(peer, a, sent)
		g.settingsWriter.retireFormerVoters(g.Lease.Live())
		g.settingsWriter.finalizeClusterID()
	}
}

// syncSets returns the recorded sync set and, during a change, the pending one. It returns nil
// while this node has no commit rule.
func (g *Group) syncSets() (sets []wal.SyncSet) {
	g.Commit.InspectRule(func(r *replicate.CommitRule) {
		current, pending := r.Rule()
		sets = append(sets, current)
		if pending != nil {
			sets = append(sets, *pending)
		}
	})
	return sets
}

// StreamActivity implements election.Candidate. Traffic on the log stream shows that the active is
// alive.
func (g *electionAdapter) StreamActivity() (node string, epoch wal.Epoch, heard bool) {
	r := g.Receiver.Status()
	if !r.Running || !r.Heard.After(g.trafficSeen) {
		return "", 0, false
	}
	g.trafficSeen = r.Heard
	return g.Follower.Target(), r.Epoch, true
}

// ExecuteAction implements election.Candidate.
func (g *electionAdapter) ExecuteAction(ctx context.Context, m failover.DetectorAction, v *election.Voter) {
	switch m := m.(type) {
	case failover.AskVotes:
		v.RequestVotes(m)
	case failover.Promote:
		v.Go(func() {
			err := g.autoPromoter.promote(ctx, m)
			if err != nil && g.Fence.Epoch() == 0 { // expected until all nodes have started
				g.logger.Info("the first active is not elected yet", "reason", err)
			} else if err != nil {
				g.logger.Warn("automatic promotion failed", "error", err)
			}
			v.PostEvent(failover.SelfChanged{Self: g.heartbeatState()})
			v.PostEvent(failover.TriedPromotion{Err: err})
		})
	case failover.GiveUp:
		v.Go(func() {
			if err := g.Runner.Demote(ctx, m.Reason); err != nil && ctx.Err() == nil {
				g.logger.Error("stepping down failed", "error", err)
			}
		})
	case failover.HandOverTo:
		v.Go(func() {
			_, err := g.Handover.Run(ctx, m.Node, m.Reason, nil)
			if err != nil {
				g.logger.Warn("automatic switchover failed", "to", m.Node, "error", err)
			}
			v.PostEvent(failover.SelfChanged{Self: g.heartbeatState()})
			v.PostEvent(failover.TriedHandOver{Err: err})
		})
	}
}

// mayStartWithSmallerSyncSet reports whether an epoch may start with a smaller sync set than
// configured.
func (g *Group) mayStartWithSmallerSyncSet() bool {
	return g.o.usesShrinkPolicy("") && g.Token.Shared()
}

// SwitchoverOnShutdown moves the active role to a standby before this node stops (SIGTERM in
// automatic mode). A failure is only logged, because the other nodes then hold an election.
func (g *Group) SwitchoverOnShutdown(limit time.Duration) {
	if g.o.Failover.Mode != FailoverAutomatic || len(g.o.Peers) == 0 || !g.Active() || g.Maintenance.Get().On {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	defer cancel()
	r, err := g.Handover.Run(ctx, "", "node "+g.o.Name+" is stopping", nil)
	if err != nil {
		g.logger.Warn("switchover before shutdown failed", "error", err)
		return
	}
	g.logger.Info("switched over before shutdown", "to", r.Node, "epoch", r.Epoch)
}

// RecordAction implements election.Candidate. It records the failure detector's findings and
// decisions in the event journal.
func (g *electionAdapter) RecordAction(m failover.DetectorAction) {
	switch m := m.(type) {
	case failover.Suspected:
		if m.Unseen {
			g.events.Record(events.Peer, "waiting for the first heartbeat of a node", slog.String("peer", m.Node))
			return
		}
		g.events.Record(events.Suspicion, "node suspected", slog.String("peer", m.Node), slog.String("evidence", m.Evidence), slog.Bool("proof", m.Proof))
	case failover.Recovered:
		if !m.Unseen {
			g.events.Record(events.Suspicion, "node reachable again", slog.String("peer", m.Node))
		}
	case failover.AskVotes:
		g.events.Record(events.Vote, "requesting votes", slog.Uint64("round", m.Round), slog.Uint64("epoch", uint64(m.Poll.Epoch)))
	case failover.Promote:
		g.events.Record(events.Promotion, "taking over", slog.String("reason", m.Reason))
	case failover.GiveUp:
		g.events.Record(events.Promotion, "stepping down", slog.String("reason", m.Reason))
	case failover.HandOverTo:
		g.events.Record(events.Promotion, "handing over", slog.String("to", m.Node), slog.String("reason", m.Reason))
	case failover.Waits:
		g.events.Record(events.Vote, "no failover yet", slog.String("reason", m.Reason))
	}
}

// RecordVote implements election.Candidate. It records this node's vote in the event journal.
func (g *electionAdapter) RecordVote(p failover.Poll, v failover.Vote) {
	g.events.Record(events.Vote, "vote request answered", slog.String("candidate", p.Candidate), slog.Uint64("epoch", uint64(p.Epoch)), slog.Bool("support", v.Support), slog.String("reason", v.Reason))
}
