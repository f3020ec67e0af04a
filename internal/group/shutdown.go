package group

import (
	"context"
	"slices"
	"time"

	"repld/failover"
	"repld/internal/operate/settings"
)

// MarkStopping marks this node as shutting down. It will not accept writes again.
func (g *Group) MarkStopping() {
	g.Self.exiting.Store(true)
	if g.Self.Active() {
		g.Voter.SendHeartbeatsNow() // so that the election starts at once
	}
}

// SwitchoverOnShutdown moves the active role to a standby before this node stops (SIGTERM in
// automatic mode). A failure is only logged, because the other nodes then hold an election.
func (g *Group) SwitchoverOnShutdown(limit time.Duration) {
	if g.o.Failover.Mode != settings.FailoverAutomatic || len(g.o.Peers) == 0 || !g.Self.Active() {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	defer cancel()
	occasion := failover.ByElection
	if !g.o.Failover.LaggedOnShutdown {
		occasion = failover.AtShutdown
		g.Self.plannedStop.Store(true)
		defer g.awaitLaggedStandbys()
	}
	if g.Maintenance.Get().On {
		return
	}
	g.awaitReturningStandby()
	r, err := g.Handover.RunToAny(ctx, occasion, "node "+g.o.Name+" is stopping")
	if err != nil {
		g.logger.Warn("switchover before shutdown failed", "error", err)
		return
	}
	g.logger.Info("switched over before shutdown", "to", r.Node, "epoch", r.Epoch)
}

// awaitLaggedStandbys waits until the lagged standbys know that this active stops on purpose. They
// would otherwise take the stop for a failure, and apply their backlog in order to take over.
func (g *Group) awaitLaggedStandbys() {
	ctx, cancel := context.WithTimeout(context.Background(), g.o.Heartbeat.Suspect)
	defer cancel()
	g.Voter.SendHeartbeatsNow()
	for _, peer := range g.o.DataPeers() {
		g.Voter.AwaitHeartbeat(ctx, peer, func(b failover.Beat) bool {
			return !b.Lagged || b.Condition().KeepsDelay || !g.Self.Active() || g.Voter.Suspected(peer)
		})
	}
}

// awaitReturningStandby waits briefly until a reduced sync set has grown again. In a rolling
// restart the standby has just come back, and outside the set it could neither take over nor be
// elected.
func (g *Group) awaitReturningStandby() {
	const catchUpLimit, pollInterval = 3 * time.Second, 10 * time.Millisecond
	nodes, _ := g.o.NodesByRole()
	running := func(node string) bool { return node != g.o.Name && !g.Voter.Suspected(node) }
	for began := time.Now(); g.Fence.State().Sync().K < g.o.Sync.K && g.Self.Active(); time.Sleep(pollInterval) {
		limit := 2 * g.o.Heartbeat.Interval // for its first heartbeat
		if slices.ContainsFunc(nodes, running) {
			limit = catchUpLimit
		}
		if time.Since(began) >= min(limit, catchUpLimit) {
			return
		}
	}
}
