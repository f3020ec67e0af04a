package verify

import (
	"context"
	"fmt"
	"slices"

	"repld/internal/group/peers"
	"repld/internal/group/store"
	"repld/internal/operate/admin"
)

// A standby whose state differs is given a whole new one, never single rows: what made one row differ may have made more, and a row written beside the log would be one more state that
// no log explains. The standby sets its state aside, and from that moment it serves nothing and is not promotable (failover.Answer.Stateless), until the active's snapshot, with
// the hash of every file, is installed. The log stays, and so does the node's vote; only if the snapshot is newer than the log, as it is beside writers, does the log begin there, and the
// node votes again once it has caught up.
//
// The new state is the active's, so the node to repair from has to be equal to the active. When it is the active that is wrong, its place is taken first: switch over to
// a node that is right, then repair.

// checkVerify refuses what cannot be done before anything is written.
func (v *Verifier) checkVerify(req admin.VerifyRequest) error {
	if req.RepairFrom != "" && !slices.Contains(v.nodes(), req.RepairFrom) {
		return &admin.Error{Code: admin.CodeUsage, Message: fmt.Sprintf("repair from %q: no such node with data", req.RepairFrom)}
	}
	if req.RepairKeys && req.RepairFrom != "" {
		return admin.Usage("--repair-keys cannot be combined with --repair-from: run --repair-from first")
	}
	if req.RepairKeys && !v.o.Group.Active() {
		return &admin.Error{Code: admin.CodeRefused, Message: v.o.Node + " is not the active: run replctl verify --repair-keys on the active"}
	}
	if req.Keys < 0 || req.Keys > admin.MaxVerifyKeys {
		return &admin.Error{Code: admin.CodeUsage, Message: fmt.Sprintf("the number of keys to list is %d, but must be between 0 and %d", req.Keys, admin.MaxVerifyKeys)}
	}
	return nil
}

// repairable returns the standbys whose states differ from node's, which has to be equal to the active.
func repairable(v admin.VerifyResult, node, active string) ([]string, error) {
	var from, act *admin.NodeDigest
	for i := range v.Nodes {
		d := &v.Nodes[i]
		if d.Node == node {
			from = d
		}
		if d.Node == active {
			act = d
		}
	}
	refused := func(format string, args ...any) ([]string, error) {
		return nil, &admin.Error{Code: admin.CodeRefused, Message: fmt.Sprintf("nothing was repaired: "+format, args...)}
	}
	switch {
	case from == nil || from.Error != "":
		return refused("%s returned no digest", node)
	case act == nil || act.Error != "":
		return refused("the active returned no digest")
	case from.Position != act.Position:
		return refused("the log of %s differs from the active's; see docs/operating/rejoin-and-reseed.md", node)
	case !sameState(*from, *act):
		return refused("%s differs from the active, %s. The active is never repaired: if %s is right, switch over to it, then repair %s from it", node, active, node, active)
	}
	var names []string
	for _, d := range v.Nodes {
		if d.Error == "" && d.Position == from.Position && !sameState(d, *from) {
			names = append(names, d.Node)
		}
	}
	return names, nil
}

// repairStates has each standby that differs replace its state, one after the other: the others keep the copies that a commit needs.
func (v *Verifier) repairStates(ctx context.Context, from string, found admin.VerifyResult, emit func(admin.Event)) ([]string, error) {
	active := v.o.Node
	if !v.o.Group.Active() {
		active = v.o.Group.OtherHolder()
	}
	names, err := repairable(found, from, active)
	if err != nil {
		return nil, err
	}
	for _, node := range names {
		emit(admin.Event{Message: fmt.Sprintf("%s: quarantining its state and copying a new one from %s", node, active)})
		reason := fmt.Sprintf("it differs from %s at lsn %d", from, found.Mark.LSN)
		if node == v.o.Node {
			err = v.o.Group.ReplaceState(ctx, reason, v.o.Node)
		} else {
			err = v.o.Peers.Call(ctx, node, peers.PathReplace, peers.ReplaceRequest{Reason: reason, Asked: v.o.Node}, new(struct{}))
		}
		if err == nil {
			err = v.awaitState(ctx, node)
		}
		if err != nil {
			return nil, fmt.Errorf("repair %s: %w", node, err)
		}
		emit(admin.Event{Message: fmt.Sprintf("%s: new state installed; verifying again", node)})
	}
	return names, nil
}

// awaitState waits until a node has a state.
func (v *Verifier) awaitState(ctx context.Context, node string) error {
	if node == v.o.Node {
		return v.o.Store.AwaitState(ctx)
	}
	return store.Await(ctx, func(ctx context.Context) bool {
		s := v.o.Peers.Status(ctx, node)
		return s.Error == "" && s.Applied.LSN > 0
	})
}
