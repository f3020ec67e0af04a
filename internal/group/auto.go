package group

import (
	"cmp"
	"context"
	"log/slog"
	"time"

	"repld/failover"
	"repld/internal/group/election"
	"repld/internal/group/heartbeat"
	"repld/internal/group/peers"
	"repld/internal/group/probe"
	"repld/internal/operate/admin"
	"repld/internal/operate/events"
	"repld/replicate"
	"repld/wal"
)

// newFailover makes the group's lease, voter and what belongs to them. Nothing runs yet.
func (g *Group) newFailover(mesh *replicate.Mesh) error {
	o, f := g.o, &g.o.Failover
	clock := o.Clock
	g.probe = probe.New(o.Probe, g.logger)
	g.Maintenance = &maintenance{node: o.Name, changed: g.maintenanceChanged, logger: g.logger}
	if err := g.Maintenance.Open(o.FS, g.dir); err != nil {
		return err
	}
	g.Sightings.Open(o.FS, g.dir, g.logger)
	g.Lease = election.NewLease(failover.LeaseOptions{
		Voters: o.PeerNames(), Majority: g.majorityLease(), Length: failover.Mono(f.Lease), Margin: election.LeaseMargin(f.Lease),
	}, clock, func() election.LeaseTerms {
		return election.LeaseTerms{Majority: g.majorityLease(), Voters: g.Members.Get().Voting(o.PeerNames()), Away: g.quorum.away(), Sets: g.syncSets()}
	})
	b := &ballot{Group: g}
	voter := o.Voter(mesh, b, g.logger)
	voter.Clocks, voter.Candidate, voter.Foreign = g.clocks, b, g.node.Origin.Foreign
	v, err := election.New(voter)
	if err != nil {
		return err
	}
	g.Voter = v
	g.Roster.Dozes(o.bell, v.Vouched)
	g.prePromote = &prePromote{hooks: g.hooks, fence: g.Fence, log: g.Log, active: g.Active}
	g.accord = &accord{o: o, shrinks: g.mayShrink, hook: g.prePromote, runner: g.Runner, voter: v, log: g.Log, logger: g.logger}
	g.leases = &leases{o: o, lease: g.Lease, voter: v, fence: g.Fence, runner: g.Runner, active: g.Active, elected: g.majorityLease, consented: &g.accord.consented, logger: g.logger}
	g.membership = g.newChanges()
	g.terms = &terms{
		o: o, members: g.Members, lease: g.Lease, voter: v, maintenance: g.Maintenance, fence: g.Fence, active: g.Active, spread: g.membership.Spread, alarms: g.Alarms,
	}
	g.Runner.Subscribe(func(failover.RoleChange) { v.Kick() })
	return nil
}

// maintenanceChanged puts a new word into the lease's terms and into the heartbeats.
func (g *Group) maintenanceChanged(on bool) {
	g.terms.known(on) // a person sees to it that nobody else serves
	g.Lease.Changed()
	g.Voter.Kick()
}

// majorityLease reports whether the lease needs a majority of the voters: whenever they may elect.
func (g *Group) majorityLease() bool {
	return g.o.elects() && !g.Maintenance.Get().On
}

// ballot is the group as its voter knows it.
type ballot struct {
	*Group
	trafficSeen time.Time // owned by the voter's goroutine
}

var (
	_ election.Node      = (*ballot)(nil)
	_ election.Candidate = (*ballot)(nil)
)

// Obeys implements election.Node.
func (b *ballot) Obeys() (wal.Epoch, string) {
	st := b.Fence.State()
	return st.Epoch(), st.Holder()
}

// Gone implements election.Node.
func (b *ballot) Gone(peer string, proof bool) { LeaderGone(b.Raft)(peer, proof) }

// Leased implements election.Candidate.
func (b *ballot) Leased() bool { return b.leases.stands() }

// Calm implements election.Candidate.
func (b *ballot) Calm() bool { return b.Gossip.calm() }

// Self implements election.Node.
func (b *ballot) Self() failover.Self { return b.self() }

// self is what this node says of itself with each heartbeat.
func (g *Group) self() failover.Self {
	st := g.Fence.State()
	role := g.Runner.Role()
	if g.stopping.Load() {
		role = failover.RoleStandby // it takes no writes any more, and does not come back
	}
	durable := g.Log.Durable()
	return failover.Self{
		Beat: failover.Beat{
			Node: g.o.Name, Inc: g.node.Identity.Incarnation, Role: role, Epoch: st.Epoch(), Holder: st.Holder(), Sync: st.Sync(), Position: durable, End: max(durable.LSN, g.Commit.LSN()),
			Voter: st.Voter, Blank: durable == (wal.Position{}) && g.Log.Start() == (wal.Position{}), Lagged: g.o.Mode == ModeLagged, Held: g.Hold.Since() != nil, Unfit: cmp.Or(admin.Value(g.obstacles.unfit.Load()), g.State.Lacking()),
			Priority: g.o.Failover.Priority, Zone: g.o.Failover.Zone, Sick: g.probe.Sick(), Full: g.Seq.IsShort(), Paused: g.Maintenance.Get(), Linked: peers.Linked(g.Peers.Mesh), Members: g.Members.Get(),
			Service: g.o.Service(), Limited: st.Holder() != g.o.Name && g.lacksActiveService(),
		},
		Seen: g.accord.exposure.Seen(),
		Away: g.quorum.away(),
	}
}

// Heard implements election.Node: a newer epoch is persisted before it is answered (R3), maintenance is adopted, and what the active has is remembered.
func (g *ballot) Heard(b failover.Beat) {
	if b.Epoch > g.Fence.Epoch() {
		g.observe("", peers.NodeState{Epoch: b.Epoch, Holder: b.Holder, Sync: b.Sync})
	}
	g.Members.Hear(b)
	g.Sightings.Heard(b)
	g.Maintenance.adopt(b.Paused)
	if b.Role == failover.RoleActive && b.Epoch == g.Fence.Epoch() {
		g.accord.activeService.Store(b.Service)
		g.accord.exposure.Heard(b.End, g.Log.Durable().LSN, g.o.Clock())
	}
}

// Acked implements election.Node.
func (g *ballot) Acked(peer string, a heartbeat.Ack, sent failover.Mono) {
	g.Voter.Clocks.Tell(g.Alarms, g.o.Name)
	if a.Epoch > g.Fence.Epoch() {
		g.observe("", peers.NodeState{Epoch: a.Epoch, Holder: a.Holder})
	}
	if a.Supports {
		g.Lease.Acked(peer, a, sent)
		g.terms.known(g.Lease.Live())
		g.terms.clusterNamed()
	}
}

// syncSets are the sync sets in force: the recorded one and, while it is being changed, the one to come. nil while this node commits nothing.
func (g *Group) syncSets() (sets []wal.SyncSet) {
	g.Commit.Inspect(func(r *replicate.CommitRule) {
		current, pending := r.Rule()
		sets = append(sets, current)
		if pending != nil {
			sets = append(sets, *pending)
		}
	})
	return sets
}

// Traffic implements election.Candidate: the log stream is a sign of the active's life.
func (g *ballot) Traffic() (node string, epoch wal.Epoch, heard bool) {
	r := g.Receiver.Status()
	if !r.Running || !r.Heard.After(g.trafficSeen) {
		return "", 0, false
	}
	g.trafficSeen = r.Heard
	return g.Follower.Target(), r.Epoch, true
}

// CarryOut implements election.Candidate.
func (g *ballot) CarryOut(ctx context.Context, m failover.Measure, v *election.Voter) {
	switch m := m.(type) {
	case failover.AskVotes:
		v.Poll(m)
	case failover.Promote:
		v.Aside(func() {
			err := g.accord.promote(ctx, m)
			if err != nil {
				g.logger.Warn("automatic promotion failed", "error", err)
			}
			v.Post(failover.SelfChanged{Self: g.self()})
			v.Post(failover.TriedPromotion{Err: err})
		})
	case failover.GiveUp:
		v.Aside(func() {
			if err := g.Runner.Demote(ctx, m.Reason); err != nil && ctx.Err() == nil {
				g.logger.Error("stepping down failed", "error", err)
			}
		})
	case failover.HandOverTo:
		v.Aside(func() {
			_, err := g.Handover.Run(ctx, m.Node, m.Reason, nil)
			if err != nil {
				g.logger.Warn("automatic switchover failed", "to", m.Node, "error", err)
			}
			v.Post(failover.SelfChanged{Self: g.self()})
			v.Post(failover.TriedHandOver{Err: err})
		})
	}
}

// mayShrink reports whether an epoch may begin with fewer copies than configured.
func (g *Group) mayShrink() bool { return g.o.shrinks("") && g.Token.Shared() }

// HandOverAtStop hands the activity over before this node stops (SIGTERM in automatic mode). What is in its way is only logged: the others elect.
func (g *Group) HandOverAtStop(limit time.Duration) {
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

// Found implements election.Candidate: the journal has what the voter found out and decided.
func (g *ballot) Found(m failover.Measure) {
	switch m := m.(type) {
	case failover.Suspected:
		g.events.Record(events.Suspicion, "node suspected", slog.String("peer", m.Node), slog.String("evidence", m.Evidence), slog.Bool("proof", m.Proof))
	case failover.Recovered:
		g.events.Record(events.Suspicion, "node reachable again", slog.String("peer", m.Node))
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

// Voted implements election.Candidate: the journal has how this node answered.
func (g *ballot) Voted(p failover.Poll, v failover.Vote) {
	g.events.Record(events.Vote, "vote request answered", slog.String("candidate", p.Candidate), slog.Uint64("epoch", uint64(p.Epoch)), slog.Bool("support", v.Support), slog.String("reason", v.Reason))
}
