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
		K: g.o.Sync.K, Timeout: g.o.CommitTimeout, Logger: g.logger, Active: g.Active, SyncSets: g.syncSets, NextSync: g.nextEpochSyncSet, ExcludedFromSync: g.o.excludedFromSync, Shrinks: g.o.usesShrinkPolicy,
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

var _ admin.MembershipHandler = API{}

// RemoveNode implements admin.MembershipHandler.
func (a API) RemoveNode(ctx context.Context, req admin.RemoveNodeRequest, emit func(admin.Event)) (admin.RemoveNodeResult, error) {
	if a.Active() {
		return a.membership.RemoveNode(ctx, req, emit)
	}
	end, err := a.forwardMembershipChange(ctx, admin.PathRemove, req, emit)
	return admin.ValueOrZero(end.Remove), err
}

// AddNode implements admin.MembershipHandler.
func (a API) AddNode(ctx context.Context, req admin.AddNodeRequest, emit func(admin.Event)) (admin.AddNodeResult, error) {
	if !req.Plan && !req.Witness {
		if err := a.Members.ConfirmDataRole(req.Node); err != nil {
			return admin.AddNodeResult{}, err
		}
	}
	if a.Active() {
		if was, known := a.o.AllNodes().Find(req.Node); req.AllGroups && a.o.ExplicitPlacement && req.Replaces == "" && (!known || was.Witness) {
			req.Witness = true
		}
		return a.membership.AddNode(ctx, req, emit)
	}
	end, err := a.forwardMembershipChange(ctx, admin.PathAdd, req, emit)
	return admin.ValueOrZero(end.Add), err
}

// SetAddress implements admin.MembershipHandler.
func (a API) SetAddress(ctx context.Context, req admin.SetAddressRequest, emit func(admin.Event)) (admin.SetAddressResult, error) {
	if a.Active() {
		return a.membership.SetAddress(ctx, req, emit)
	}
	end, err := a.forwardMembershipChange(ctx, admin.PathAddress, req, emit)
	return admin.ValueOrZero(end.Address), err
}

var _ admin.FailbackHandler = API{}

// Failback implements admin.FailbackHandler.
func (a API) Failback(ctx context.Context, req admin.FailbackRequest, emit func(admin.Event)) (admin.Failback, error) {
	if a.Active() {
		return a.membership.ChangeFailback(ctx, req)
	}
	end, err := a.forwardMembershipChange(ctx, admin.PathFailback, req, emit)
	return admin.ValueOrZero(end.Failback), err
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

func (a API) forwardMembershipChange(ctx context.Context, path string, req any, emit func(admin.Event)) (admin.Event, error) {
	active := a.RemoteEpochHolder()
	if active == "" {
		return admin.Event{}, &admin.Error{Code: admin.CodeNoActive, Message: "cannot change the membership: there is no active node; run replctl promote first"}
	}
	return a.forward(ctx, active, path, req, emit)
}
