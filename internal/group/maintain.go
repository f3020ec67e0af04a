package group

import (
	"context"
	"log/slog"
	"time"

	"repld/failover"
	"repld/internal/operate/admin"
	"repld/internal/operate/events"
)

// pauseTold is how long Pause waits for the other nodes to have it on disk.
const pauseTold = 2 * time.Second

// Pause implements admin.Maintenance: when it returns, this node has it on disk, and so have the others that are named.
func (a API) Pause(ctx context.Context, req admin.PauseRequest, _ func(admin.Event)) (admin.PauseResult, error) {
	if err := a.PauseFailover(!req.Resume, req.Reason); err != nil {
		return admin.PauseResult{}, err
	}
	r := admin.PauseResult{Mode: string(a.o.Failover.Mode), Paused: a.Paused(), Knows: []string{a.o.Name}}
	ctx, cancel := context.WithTimeout(ctx, pauseTold)
	defer cancel()
	said := a.maintenance.Get()
	for _, p := range a.o.Others() {
		if a.Voter.Knows(ctx, p.Name, said) {
			r.Knows = append(r.Knows, p.Name)
		} else {
			r.Silent = append(r.Silent, p.Name)
		}
	}
	return r, nil
}

// adoptMaintenance takes over a newer word from a peer.
func (g *Group) adoptMaintenance(next failover.Maintenance) {
	if next.Version == 0 || !next.Newer(g.maintenance.Get()) {
		return
	}
	_ = g.changeMaintenance(next) // logged; the next heartbeat brings it again
}

// changeMaintenance puts a word in force: persisted first, then in the lease's terms and in the heartbeats.
func (g *Group) changeMaintenance(next failover.Maintenance) error {
	changed, err := g.maintenance.Set(next)
	if err != nil {
		g.logger.Warn("maintenance not noted", "error", err)
		return err
	}
	if changed {
		g.termsKnown(next.On) // a person sees to it that nobody else serves
		g.Lease.Changed()
		g.Voter.Kick()
		g.logger.Info("maintenance changed", "paused", next.On, "reason", next.Reason, "said_at", next.Node)
	}
	return nil
}

// PauseFailover is the word of a person at this node.
func (g *Group) PauseFailover(on bool, reason string) error {
	return g.changeMaintenance(failover.Maintenance{Version: g.maintenance.Get().Version + 1, On: on, Reason: reason, Node: g.o.Name, At: time.Now().Unix()})
}

// Paused is the maintenance in force, nil for none.
func (g *Group) Paused() *admin.Pause {
	m := g.maintenance.Get()
	if !m.On {
		return nil
	}
	return &admin.Pause{Since: time.Unix(m.At, 0).UTC(), Reason: m.Reason, Node: m.Node}
}

// failoverStatus is what this node knows about failure.
func (g *Group) failoverStatus() *admin.FailoverStatus {
	f := &admin.FailoverStatus{Mode: string(g.o.Failover.Mode), Paused: g.Paused(), Suspects: g.Voter.Silent(), Sick: g.probe.Sick(), Scheduled: g.Schedule.Get()}
	if len(g.o.Peers) == 0 {
		return nil
	}
	switch {
	case !g.Active():
		f.Waiting = g.Voter.Why()
	case g.mayWriteWithout():
		f.Lease = "not asked for"
	case g.Lease.Live():
		f.Lease = "live"
	default:
		f.Lease = "lost"
	}
	return f
}

// Found implements election.Candidate: the journal has what the voter found out and decided.
func (g ballot) Found(m failover.Measure) {
	switch m := m.(type) {
	case failover.Suspected:
		g.events.Record(events.Suspicion, "node suspected", slog.String("peer", m.Node), slog.String("evidence", m.Evidence), slog.Bool("proof", m.Proof))
	case failover.Recovered:
		g.events.Record(events.Suspicion, "node heard again", slog.String("peer", m.Node))
	case failover.AskVotes:
		g.events.Record(events.Vote, "asking for support", slog.Uint64("round", m.Round), slog.Uint64("epoch", uint64(m.Poll.Epoch)))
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
func (g ballot) Voted(p failover.Poll, v failover.Vote) {
	g.events.Record(events.Vote, "candidate answered", slog.String("candidate", p.Candidate), slog.Uint64("epoch", uint64(p.Epoch)), slog.Bool("support", v.Support), slog.String("reason", v.Reason))
}
