package main

import (
	"context"
	"fmt"
	"io"

	"repld/internal/operate/admin"
)

// removeIdleMachine removes a machine from a sharded cluster in which it has no shard. It reports
// whether that leaves nothing to do.
func (a *app) removeIdleMachine(ctx context.Context, req admin.RemoveNodeRequest) (done bool, err error) {
	if a.group != "" || !a.isSharded(ctx) {
		return false, nil
	}
	err = a.withPlacement(ctx, func(ctx context.Context, c *admin.Client, p admin.Placement) error {
		if !isIdleMachine(p, req.Node) {
			return nil
		}
		if _, err := admin.RemoveMachine.Call(ctx, c, admin.RemoveMachineRequest{Node: req.Node, Plan: req.Plan}, nil); err != nil {
			return err
		}
		names, err := c.Groups(ctx) // the machine may be in groups without slots
		if done = len(names) == len(p.Groups); err != nil || !done {
			return err
		}
		node, _ := p.FindNode(req.Node)
		result := admin.RemoveNodeResult{Node: req.Node, Plan: req.Plan, Allowed: true, Notified: node.Online}
		for _, n := range p.Nodes {
			if n.Node != req.Node && !n.Removed {
				result.Remaining = append(result.Remaining, n.Node)
			}
		}
		return a.emit(result, func(w io.Writer) {
			verb := "was removed from the cluster; you can shut it down"
			if req.Plan {
				verb = "would be removed from the cluster"
			}
			fmt.Fprintf(w, "%s is a member of no group, and %s\n  nodes afterwards: %s\n", req.Node, verb, joinNames(result.Remaining))
		})
	})
	return done, err
}

// isIdleMachine reports whether node is or was part of the cluster, and is a member of no group.
func isIdleMachine(p admin.Placement, node string) bool {
	_, known := p.FindNode(node)
	for _, g := range p.Groups {
		m, listed := g.FindMember(node)
		if listed && m.Stage != admin.StageLeft {
			return false
		}
		known = known || listed
	}
	return known
}
