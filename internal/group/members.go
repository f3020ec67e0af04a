package group

import (
	"context"

	"repld/failover"
	"repld/internal/group/membership"
	"repld/internal/operate/admin"
)

func (g *Group) newChanges() *membership.Changes {
	return &membership.Changes{Options: membership.Options{
		Node: g.o.Name, Named: g.o.Named, Members: g.Members, Lease: g.Lease, Voter: g.Voter, Fence: g.Fence, Token: g.Token, Raft: g.Raft, Mesh: g.Peers.Mesh, Sender: g.Sender,
		K: g.o.Sync.K, Timeout: g.o.CommitTimeout, Logger: g.logger, Active: g.Active, SyncSets: g.syncSets, NextSync: g.nextSync, LeftOut: g.o.leftOut, Shrinks: g.o.shrinks,
		Prospect: func(ctx context.Context) failover.Prospect {
			return g.prospect(ctx, g.o.Name)
		},
		HandOver: func(ctx context.Context, reason string) error {
			_, err := g.Handover.Run(ctx, "", reason, nil)
			return err
		},
	}}
}

var _ admin.Membership = API{}

// Remove implements admin.Membership.
func (a API) Remove(ctx context.Context, req admin.RemoveRequest, emit func(admin.Event)) (admin.RemoveResult, error) {
	if a.Active() {
		return a.membership.Remove(ctx, req, emit)
	}
	end, err := a.changeAtActive(ctx, admin.PathRemove, req, emit)
	return admin.Value(end.Remove), err
}

// Add implements admin.Membership.
func (a API) Add(ctx context.Context, req admin.AddRequest, emit func(admin.Event)) (admin.AddResult, error) {
	if !req.Plan && !req.Witness {
		if err := a.Members.Vouch(req.Node); err != nil {
			return admin.AddResult{}, err
		}
	}
	if a.Active() {
		if was, known := a.o.Named().Find(req.Node); req.Everywhere && a.o.Placed && req.Replaces == "" && (!known || was.Witness) {
			req.Witness = true
		}
		return a.membership.Add(ctx, req, emit)
	}
	end, err := a.changeAtActive(ctx, admin.PathAdd, req, emit)
	return admin.Value(end.Add), err
}

// SetAddress implements admin.Membership.
func (a API) SetAddress(ctx context.Context, req admin.AddressRequest, emit func(admin.Event)) (admin.AddressResult, error) {
	if a.Active() {
		return a.membership.SetAddress(ctx, req, emit)
	}
	end, err := a.changeAtActive(ctx, admin.PathAddress, req, emit)
	return admin.Value(end.Address), err
}

func (a API) changeAtActive(ctx context.Context, path string, req any, emit func(admin.Event)) (admin.Event, error) {
	active := a.OtherHolder()
	if active == "" {
		return admin.Event{}, &admin.Error{Code: admin.CodeNoActive, Message: "cannot change the membership: there is no active node; run replctl promote first"}
	}
	return a.forward(ctx, active, path, req, emit)
}
