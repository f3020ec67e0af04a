package verify

import (
	"context"
	"fmt"
	"slices"
	"time"

	"repld/internal/base/sleep"
	"repld/internal/group/peers"
	"repld/internal/group/store"
	"repld/internal/operate/admin"
)

// A standby whose state differs gets a whole new state, never single rows. Whatever corrupted one
// row may have corrupted others, and a row written outside the log would create another state that
// no log explains.
//
// The standby quarantines its state. It serves nothing and cannot be promoted
// (failover.Answer.Stateless) until the active's snapshot is installed and the hash of every file
// is verified. It keeps its log and its vote. Only if the snapshot is ahead of the log, as happens
// under write load, does the log restart there; the node then votes again once it has caught up.
//
// The new state comes from the active, so the node to repair from must match the active. If the
// active itself is wrong, switch over to a correct node first and then repair.

// validateRequest rejects an invalid request before anything is written.
func (v *Verifier) validateRequest(req admin.VerifyRequest) error {
	if req.RepairFrom != "" && !slices.Contains(v.nodes(), req.RepairFrom) {
		return &admin.Error{Code: admin.CodeUsage, Message: fmt.Sprintf("repair from %q: no such node with data", req.RepairFrom)}
	}
	if req.AgainstMajority && req.RepairFrom == "" {
		return admin.UsageErrorf("--against-majority needs --repair-from")
	}
	if req.RepairKeys && req.RepairFrom != "" {
		return admin.UsageErrorf("--repair-keys cannot be combined with --repair-from: run --repair-from first")
	}
	if req.RepairKeys && !v.o.Group.Active() {
		return &admin.Error{Code: admin.CodeRefused, Message: v.o.Node + " is not the active: run replctl verify --repair-keys on the active"}
	}
	if req.Keys < 0 || req.Keys > admin.MaxVerifyKeys {
		return &admin.Error{Code: admin.CodeUsage, Message: fmt.Sprintf("the number of keys to list is %d, but must be between 0 and %d", req.Keys, admin.MaxVerifyKeys)}
	}
	return nil
}

// nodesToRepair returns the standbys whose state differs from that of node, which must match the
// active.
func nodesToRepair(v admin.VerifyResult, node, active string) ([]string, error) {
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
	case slices.Contains(v.Wrong, node):
		return refused("the copy on %s was found to be wrong; repair from another node, or add --against-majority", node)
	case from.Position != act.Position:
		return refused("the log of %s differs from the active's; see docs/operating/verify.md", node)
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

// repairStates replaces the state of each differing standby. It repairs one at a time, so that the
// others can still acknowledge commits.
func (v *Verifier) repairStates(ctx context.Context, from string, found admin.VerifyResult, emit func(admin.Event)) ([]string, error) {
	active := v.o.Node
	if !v.o.Group.Active() {
		active = v.o.Group.RemoteEpochHolder()
	}
	names, err := nodesToRepair(found, from, active)
	if err != nil {
		return nil, err
	}
	for _, node := range names {
		emit(admin.Event{Message: fmt.Sprintf("%s: quarantining its state and copying a new one from %s", node, active)})
		reason := fmt.Sprintf("it differs from %s at lsn %d", from, found.Mark.LSN)
		if node == v.o.Node {
			err = v.o.Group.ReplaceState(ctx, reason, v.o.Node)
		} else {
			err = v.o.Peers.Call(ctx, node, peers.PathReplace, peers.ReplaceStateRequest{Reason: reason, RequestedBy: v.o.Node}, new(struct{}))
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
	ctx, stop := store.WhileReceiving(ctx, func(ctx context.Context) int64 {
		return v.progressOf(ctx, node).IncomingBytes
	})
	defer stop()
	for began := time.Now(); !v.hasState(ctx, node); {
		pause := min(50*time.Millisecond+time.Since(began)/20, progressInterval)
		if err := sleep.For(ctx, pause); err != nil {
			return fmt.Errorf("waiting for the new state: %w", err)
		}
	}
	return nil
}

func (v *Verifier) hasState(ctx context.Context, node string) bool {
	if node == v.o.Node {
		return v.o.Store.State.Applied().LSN > 0
	}
	s := v.o.Peers.Status(ctx, node)
	return s.Error == "" && s.Applied.LSN > 0
}
