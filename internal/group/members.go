package group

import (
	"context"

	"repld/failover"
	"repld/internal/base/slots"
	"repld/internal/group/membership"
	"repld/internal/group/peers"
	"repld/internal/operate/admin"
	"repld/wal"
)

func (g *builder) newMembershipManager() *membership.Manager {
	return &membership.Manager{Options: membership.Options{
		Node:             g.o.Name,
		Group:            g.o.Group,
		AllNodes:         g.o.AllNodes,
		Members:          g.Members,
		Lease:            g.Lease,
		Voter:            g.Voter,
		Fence:            g.Fence,
		Token:            g.Token,
		Raft:             g.Raft,
		Mesh:             g.Peers.Mesh,
		Sender:           g.Sender,
		K:                g.o.Sync.K,
		Timeout:          g.o.Limits.CommitTimeout,
		Logger:           g.logger,
		Active:           g.Self.Active,
		SyncSets:         func() []wal.SyncSet { return syncSets(g.Commit) },
		NextSync:         g.policy.nextEpochSyncSet,
		ExcludedFromSync: g.o.excludedFromSync,
		Shrinks:          g.o.usesShrinkPolicy,
		Sharded:          g.o.Slots != nil && g.o.Slots.Len() < slots.Count,
		DrainLinks:       func(ctx context.Context, node string) func() { return g.notifier.drainLinks(ctx, node) },
		ApplyDelay:       g.o.ApplyDelay,
		EstimateCopy:     g.status.EstimateNewCopy,
		Status: func(ctx context.Context, node string) admin.NodeStatus {
			if node == g.o.Name {
				return g.status.NodeStatus()
			}
			ctx, cancel := context.WithTimeout(ctx, peers.StatusTimeout)
			defer cancel()
			return g.Peers.Status(ctx, node)
		},
		Preferred: g.o.Failover.Preferred,
		TakeBack:  g.o.takeBack(),
		TakeoverInput: func(ctx context.Context) failover.TakeoverInput {
			return g.Survey.takeoverInput(ctx, g.o.Name)
		},
		HandOver: func(ctx context.Context, reason string) error {
			_, err := g.Handover.Run(ctx, "", reason, nil)
			return err
		},
	}}
}
