package group

import (
	"context"
	"slices"

	"repld/failover"
	"repld/internal/base/slots"
	"repld/internal/group/membership"
	"repld/internal/group/peers"
	"repld/internal/operate/admin"
)

func (g *Group) newMembershipManager() *membership.Manager {
	return &membership.Manager{Options: membership.Options{
		Node: g.o.Name, Group: g.o.Group, AllNodes: g.o.AllNodes, Members: g.Members, Lease: g.Lease, Voter: g.Voter, Fence: g.Fence, Token: g.Token, Raft: g.Raft, Mesh: g.Peers.Mesh, Sender: g.Sender,
		K: g.o.Sync.K, Timeout: g.o.Limits.CommitTimeout, Logger: g.logger, Active: g.Active, SyncSets: g.syncSets, NextSync: g.nextEpochSyncSet, ExcludedFromSync: g.o.excludedFromSync, Shrinks: g.o.usesShrinkPolicy,
		Sharded:    g.o.Slots != nil && g.o.Slots.Len() < slots.Count,
		DrainLinks: func(ctx context.Context, node string) func() { return g.notifier.drainLinks(ctx, node) },
		ApplyDelay: g.o.ApplyDelay, EstimateCopy: g.estimateNewCopy,
		Status: func(ctx context.Context, node string) admin.NodeStatus {
			if node == g.o.Name {
				return g.NodeStatus()
			}
			ctx, cancel := context.WithTimeout(ctx, peers.StatusTimeout)
			defer cancel()
			return g.Peers.Status(ctx, node)
		},
		Preferred: g.o.Failover.Preferred, TakeBack: g.o.takeBack(),
		TakeoverInput: func(ctx context.Context) failover.TakeoverInput {
			return g.takeoverInput(ctx, g.o.Name)
		},
		HandOver: func(ctx context.Context, reason string) error {
			_, err := g.Handover.Run(ctx, "", reason, nil)
			return err
		},
	}}
}

// FailbackTarget describes where the active role returns to, as this node knows it.
func (g *Group) FailbackTarget() admin.Failback { return g.membership.Failback() }

// endDrain ends the drain of a node that an operator makes the active.
func (g *Group) endDrain(ctx context.Context, node string) {
	if !slices.Contains(g.FailbackTarget().Drained, node) {
		return
	}
	if _, err := g.membership.ChangeFailback(ctx, admin.FailbackRequest{Undrain: node}); err != nil {
		g.logger.Warn("could not end the drain of a node", "peer", node, "error", err)
	}
}

// AddNode serves [admin.AddNode].
func (a API) AddNode(ctx context.Context, req admin.AddNodeRequest, emit func(admin.Event)) (admin.AddNodeResult, error) {
	was, known := a.o.AllNodes().Find(req.Node)
	if req.AllGroups && a.o.ExplicitPlacement && req.Replaces == "" && (!known || was.Witness) {
		req.Witness = true
	}
	return a.membership.AddNode(ctx, req, emit)
}

// Failback serves [admin.ChangeFailback].
func (a API) Failback(ctx context.Context, req admin.FailbackRequest, _ func(admin.Event)) (admin.Failback, error) {
	return a.membership.ChangeFailback(ctx, req)
}
