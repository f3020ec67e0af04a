package group

import (
	"context"
	"log/slog"
	"time"

	"repld/failover"
	"repld/failover/raftstore"
	"repld/internal/group/alarms"
	"repld/internal/group/election"
	"repld/internal/group/heartbeat"
	"repld/internal/group/peers"
	"repld/internal/group/standbylease"
	"repld/internal/group/switchover"
	"repld/internal/group/syncset"
	"repld/internal/group/writes"
	"repld/internal/operate/events"
	"repld/replicate"
	"repld/wal"
)

// electionAdapter connects [election.Voter] to the group. It supplies the state that heartbeats
// report, passes on what they bring, and carries out the actions of the failure detector.
type electionAdapter struct {
	o              *Options
	policy         *policy
	incarnation    string
	log            *wal.Log
	commit         *writes.CommitTracker
	peers          *peers.Client
	receiver       *replicate.Receiver
	follower       *follower
	fence          *failover.Fence
	ledger         *standbylease.Ledger
	epochs         *epochLearner
	raft           *raftstore.Store
	quorum         quorumChecker
	runner         *failover.Runner
	gossip         *gossip
	handover       *switchover.Source
	survey         *surveyor
	members        *election.Members
	settingsWriter *settingsWriter
	voter          *election.Voter
	syncSet        *syncset.Manager
	peerPositions  *election.PeerPositions
	maintenance    *maintenance
	lease          *election.Lease
	leases         *leasePolicy
	autoPromoter   *autoPromoter
	alarms         *alarms.Registry
	events         *events.Log
	logger         *slog.Logger

	bootstrap   bootstrapWait
	trafficSeen time.Time // owned by the voter's goroutine
}

var (
	_ election.Node      = (*electionAdapter)(nil)
	_ election.Candidate = (*electionAdapter)(nil)
)

// CurrentEpoch implements [election.Node].
func (ea *electionAdapter) CurrentEpoch() (wal.Epoch, string) {
	st := ea.fence.State()
	return st.Epoch(), st.Holder()
}

// OnSuspected implements [election.Node].
func (ea *electionAdapter) OnSuspected(peer string, proof bool) {
	if RaftFailureNotifier(ea.raft)(peer, proof); proof {
		ea.syncSet.NodeLost()
	}
}

// OnSuspectedByMajority implements [election.Candidate].
func (ea *electionAdapter) OnSuspectedByMajority() { ea.syncSet.NodeLost() }

// CoverStandbys implements [election.Candidate].
func (ea *electionAdapter) CoverStandbys(b failover.Beat) uint64 { return ea.ledger.Cover(b) }

// OnDeath implements [election.Candidate].
func (ea *electionAdapter) OnDeath(peer string, at failover.Mono) { ea.ledger.Dead(peer, at) }

// HasLease implements [election.Candidate].
func (ea *electionAdapter) HasLease() bool { return ea.leases.healthy() }

// CanQuiesce implements [election.Candidate].
func (ea *electionAdapter) CanQuiesce() bool { return ea.gossip.peersAgreeOnEpoch() }

// Self implements [election.Node].
func (ea *electionAdapter) Self() failover.Self { return ea.heartbeatState() }

// heartbeatState returns the state that this node reports in each heartbeat.
func (ea *electionAdapter) heartbeatState() failover.Self {
	st, role := ea.epochAndRole()
	durable := ea.log.Durable()
	self := failover.Self{
		Beat: failover.Beat{
			Node:     ea.o.Name,
			Inc:      ea.incarnation,
			Run:      ea.voter.RunID(),
			Role:     role,
			Epoch:    st.Epoch(),
			Holder:   st.Holder(),
			Sync:     st.Sync(),
			Position: durable,
			End:      max(durable.LSN, ea.commit.LSN()),
			Priority: ea.o.Failover.Priority,
			Zone:     ea.o.Failover.Zone,
			Paused:   ea.maintenance.Get(),
			Linked:   peers.ConnectedPeers(ea.peers.Mesh),
			Members:  ea.members.Get(),
			Delay:    failover.Mono(ea.o.ApplyDelay),
			Prefers:  ea.members.Get().Preferred(ea.o.Failover.Preferred),
			Service:  ea.o.Service(),
			Limited:  st.Holder() != ea.o.Name && ea.survey.lacksActiveService(),
		},
		Away: ea.quorum.excludedVoters(),
	}
	self.BootstrapRefusal = ea.bootstrap.refusal()
	self.Shrinks = self.Role == failover.RoleActive && ea.policy.mayStartWithSmallerSyncSet()
	self.PlannedStop = ea.survey.self.plannedStop.Load()
	self.SetCondition(ea.survey.condition(st))
	return self
}

// epochAndRole returns the role together with the epoch in which this node had it. A holder that
// is fenced between the two reads would seem to have given up its epoch, which counts as a failure.
func (ea *electionAdapter) epochAndRole() (failover.State, failover.Role) {
	for {
		st, role := ea.fence.State(), ea.survey.reportedRole()
		if st.Epoch() == ea.fence.Epoch() {
			return st, role
		}
	}
}

// MustSave implements [election.Node].
func (ea *electionAdapter) MustSave(b failover.Beat) bool {
	return b.Epoch > ea.fence.Epoch() || b.Paused.Newer(ea.maintenance.Get())
}

// Save implements [election.Node].
func (ea *electionAdapter) Save(b failover.Beat) {
	if b.Epoch > ea.fence.Epoch() {
		ea.epochs.observe("", peers.NodeState{Epoch: b.Epoch, Holder: b.Holder, Sync: b.Sync})
	}
	ea.maintenance.adopt(b.Paused)
}

// OnHeartbeat implements [election.Node]. It records what the active and the sync set report.
func (ea *electionAdapter) OnHeartbeat(b failover.Beat) {
	ea.peerPositions.Observe(b)
	if b.Full && ea.fence.State().Sync().Has(b.Node) {
		ea.syncSet.NodeLost()
	}
	if b.PlannedStop && b.Holder == b.Node && b.Epoch == ea.fence.Epoch() {
		ea.survey.self.stoppedEpoch.Store(uint64(b.Epoch))
	}
	if b.Role == failover.RoleActive && b.Epoch == ea.fence.Epoch() {
		ea.autoPromoter.activeService.Store(b.Service)
		ea.autoPromoter.knownLag.Observe(b.End, ea.log.Durable().LSN, ea.o.Clock())
	}
}

// OnAck implements [election.Node].
func (ea *electionAdapter) OnAck(peer string, a heartbeat.Ack, sent failover.Mono) {
	ea.voter.Clocks.UpdateAlarm(ea.alarms, ea.o.Name)
	if a.Epoch > ea.fence.Epoch() {
		ea.epochs.observe("", peers.NodeState{Epoch: a.Epoch, Holder: a.Holder})
	}
	if a.Grants {
		ea.ledger.PeerGrantsLeases()
	}
	if a.Covers != 0 {
		support := failover.Support{Epoch: a.Epoch, Sent: sent, For: failover.Mono(a.For)}
		ea.ledger.Covered(peer, a.Covers, support)
	}
	if a.Supports {
		ea.lease.RecordAck(peer, a, sent)
		ea.settingsWriter.retireFormerVoters(ea.lease.Live())
		ea.settingsWriter.finalizeClusterID()
	}
}

// StreamActivity implements [election.Candidate]. Traffic on the log stream shows that the active
// is alive.
func (ea *electionAdapter) StreamActivity() (node string, epoch wal.Epoch, heard bool) {
	r := ea.receiver.Status()
	if !r.Running || !r.Heard.After(ea.trafficSeen) {
		return "", 0, false
	}
	ea.trafficSeen = r.Heard
	return ea.follower.Target(), r.Epoch, true
}

// ExecuteAction implements [election.Candidate].
func (ea *electionAdapter) ExecuteAction(ctx context.Context, m failover.DetectorAction, v *election.Voter) {
	switch m := m.(type) {
	case failover.AskVotes:
		v.RequestVotes(m)
	case failover.Promote:
		v.Go(func() {
			err := ea.autoPromoter.promote(ctx, m)
			if err != nil && ea.fence.Epoch() == 0 { // expected until all nodes have started
				ea.logger.Info("the first active is not elected yet", "reason", err)
			} else if err != nil {
				ea.logger.Warn("automatic promotion failed", "error", err)
			}
			refused := ea.bootstrap.record(err)
			v.PostEvent(failover.SelfChanged{Self: ea.heartbeatState()})
			v.PostEvent(failover.TriedPromotion{Err: err})
			if refused {
				ea.bootstrap.wait(ctx, ea.runner, ea.o.Heartbeat.Interval)
			}
		})
	case failover.GiveUp:
		v.Go(func() {
			if err := ea.runner.Demote(ctx, m.Reason); err != nil && ctx.Err() == nil {
				ea.logger.Error("stepping down failed", "error", err)
			}
		})
	case failover.HandOverTo:
		v.Go(func() {
			_, err := ea.handover.Run(ctx, m.Node, m.Reason, nil)
			if err != nil {
				ea.logger.Warn("automatic switchover failed", "to", m.Node, "error", err)
			}
			v.PostEvent(failover.SelfChanged{Self: ea.heartbeatState()})
			v.PostEvent(failover.TriedHandOver{Err: err})
		})
	}
}

// RecordAction implements [election.Candidate]. It records the failure detector's findings and
// decisions in the event journal.
func (ea *electionAdapter) RecordAction(m failover.DetectorAction) {
	switch m := m.(type) {
	case failover.Suspected:
		if m.Unseen {
			ea.events.Record(events.Peer, "waiting for the first heartbeat of a node", slog.String("peer", m.Node))
			return
		}
		ea.events.Record(events.Suspicion, "node suspected", slog.String("peer", m.Node), slog.String("evidence",
			m.Evidence), slog.Bool("proof", m.Proof))
	case failover.Recovered:
		if !m.Unseen {
			ea.events.Record(events.Suspicion, "node reachable again", slog.String("peer", m.Node))
		}
	case failover.AskVotes:
		ea.events.Record(events.Vote, "requesting votes", slog.Uint64("round", m.Round), slog.Uint64("epoch", uint64(m.Poll.Epoch)))
	case failover.Promote:
		ea.events.Record(events.Promotion, "taking over", slog.String("reason", m.Reason))
	case failover.GiveUp:
		ea.events.Record(events.Promotion, "stepping down", slog.String("reason", m.Reason))
	case failover.HandOverTo:
		ea.events.Record(events.Promotion, "handing over", slog.String("to", m.Node), slog.String("reason", m.Reason))
	case failover.Waits:
		ea.events.Record(events.Vote, "no failover yet", slog.String("reason", m.Reason))
	}
}

// RecordVote implements [election.Candidate]. It records this node's vote in the event journal.
func (ea *electionAdapter) RecordVote(p failover.Poll, v failover.Vote) {
	ea.events.Record(events.Vote, "vote request answered", slog.String("candidate", p.Candidate), slog.Uint64("epoch",
		uint64(p.Epoch)), slog.Bool("support", v.Support), slog.String("reason", v.Reason))
}
