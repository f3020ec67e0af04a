package group

import (
	"cmp"
	"time"

	"repld/internal/group/standbylease"
	"repld/internal/group/standbylease/rule"
	"repld/internal/operate/admin"
	"repld/internal/operate/settings"
	"repld/internal/redis/backend"
	"repld/wal"
)

// initStandbyLeases creates the ledger of all standby leases, and the holder of this node's (R32).
func (g *builder) initStandbyLeases() {
	node := standbylease.Node{
		Name:        g.o.Name,
		Enabled:     g.o.StandbyLease,
		Lease:       g.o.Failover.Lease,
		ActiveLease: func() time.Duration { return g.Members.Get().Lease },
		DataPeers:   g.o.DataPeers,
		Epoch:       g.Fence.Epoch,
		Clock:       g.o.Clock,
	}
	g.ledger = standbylease.NewLedger(node)
	g.holder = standbylease.NewHolder(standbylease.HolderOptions{
		Node:       node,
		Interval:   g.o.Heartbeat.Interval,
		Peers:      g.Peers,
		Quiescence: g.o.quiescence,
		Obstacle:   g.backend.localReadObstacle,
		OpenView:   g.backend.openStandbyView,
	})
}

func (g *builder) newGrantor() *standbylease.Grantor {
	return &standbylease.Grantor{
		Ledger:        g.ledger,
		Log:           g.Log,
		State:         g.State,
		Linearizable:  g.o.Reads != settings.ReadsLocal,
		Active:        g.backend.grantorState,
		Closed:        func() bool { return g.importer.Loading() || g.importer.Closed() != "" },
		ReportsMisses: g.notifier.reportsMisses,
		Now:           g.clocks.Now,
	}
}

// StandbyLease returns this node's lease as a standby, or nil if client.standby_lease is off.
func (g *Group) StandbyLease() backend.StandbyLease {
	if !g.o.StandbyLease {
		return nil
	}
	return g.holder
}

// grantorState describes this node to a standby's request for a lease.
func (b *Backend) grantorState() rule.Active {
	a := rule.Active{Epoch: wal.Epoch(b.self.gate.openedEpoch.Load()), Sets: syncSets(b.commit)}
	if b.lease.Live() {
		a.LeaseUntil = b.lease.ExpiresAt()
	}
	if !b.self.Active() || b.fence.Epoch() != a.Epoch {
		return rule.Active{}
	}
	return a
}

// expiryTime returns the time by which expired keys are deleted. Like the time of clients' writes,
// it does not pass the horizon of a lease. A key could otherwise be deleted as soon as it is set.
func (b *Backend) expiryTime() time.Time {
	now := b.voter.Clocks.Now()
	if !b.o.StandbyLease {
		return now
	}
	st, err := b.state.Acquire()
	if err != nil {
		return now
	}
	defer b.state.Release()
	return st.WithinExpiryLimits(now)
}

func (b *Backend) localReadObstacle() rule.Reason {
	switch {
	case b.o.Mode == settings.ModeLagged:
		return rule.Lagged
	case b.o.Reads == settings.ReadsLocal:
		return rule.NotLinearizable
	case !b.fence.Voter(), b.state.Wrong(), b.state.MissingReason() != "", b.self.IsOnHold():
		return rule.Unfit
	}
	return ""
}

func (b *Backend) openStandbyView(now time.Time) (backend.View, wal.LSN, error) {
	before := b.state.Applied().LSN
	v, err := b.openView(now)
	if err != nil {
		return nil, 0, err
	}
	return v, min(before, v.store.Applied().LSN), nil // an older state may have replaced it
}

// standbyLeaseStatus returns the zero value if client.standby_lease is off.
func (b *Backend) standbyLeaseStatus() (s admin.StandbyLeaseStatus) {
	if !b.o.StandbyLease {
		return s
	}
	s.LocalReads, s.ForwardedReads = b.holder.Counts()
	if b.self.Active() {
		s.State = admin.RoleActive
		return s
	}
	problem := b.holder.Problem()
	s.State = cmp.Or(string(problem), admin.StandbyLeaseValid)
	s.Cause, s.Remedy = problem.Explain()
	return s
}
