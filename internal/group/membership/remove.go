package membership

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"repld/failover"
	"repld/internal/operate/admin"
	"repld/wal"
)

// RemoveNode removes a node from the group.
func (c *Manager) RemoveNode(ctx context.Context, req admin.RemoveNodeRequest, emit func(admin.Event)) (admin.RemoveNodeResult, error) {
	m := c.awaitSettled(ctx)
	r, err := c.planRemoval(ctx, m, req)
	if err != nil || r.Already || req.Plan {
		return r, err
	}
	if !r.Allowed {
		return r, refusalError(r.Reasons)
	}
	if b, heard := c.Voter.LastHeartbeat(req.Node); heard && b.Inc != "" {
		if err := c.Members.BindIncarnation(req.Node, b.Inc); err != nil {
			return r, err
		}
	}
	if !m.Leaves(req.Node) {
		if err := c.compareAndSwapRecord(m, m.Leave(req.Node, "a person at "+c.Node)); err != nil {
			return r, err
		}
	}
	emit(admin.Event{Message: req.Node + " is leaving; the removal continues even if this command is interrupted"})
	return r, c.watchProgress(ctx, req.Node, emit, func(m *failover.Members) (done, on bool) { return m.IsOut(req.Node), m.Leaves(req.Node) })
}

// planRemoval returns the cluster that would remain after a removal, and any reasons to refuse it.
func (c *Manager) planRemoval(ctx context.Context, m *failover.Members, req admin.RemoveNodeRequest) (r admin.RemoveNodeResult, err error) {
	node := req.Node
	r = admin.RemoveNodeResult{Node: node, Plan: req.Plan, Notified: c.reachable(node)}
	if !slices.Contains(c.AllNodes().Names(), node) {
		return r, admin.UsageErrorf("node %q is not a member of this cluster; see replctl node list", node)
	}
	if m.IsOut(node) {
		r.Allowed, r.Already = true, true
		return r, nil
	}
	for _, n := range append(c.others(), c.Node) {
		if n != node {
			r.Remaining = append(r.Remaining, n)
		}
	}
	slices.Sort(r.Remaining)
	r.PreviousSync = c.Fence.State().Sync()
	r.Sync = withoutMember(c.NextSync(), node)
	r.Sync.Version = r.PreviousSync.Version + 1
	reasons := c.checkPreconditions(m, node)
	if req.ReplacedBy != "" && !m.Leaves(node) {
		reasons = append(reasons, c.checkReplaced(m, node, req.ReplacedBy)...)
	} else if c.Sharded && !m.Leaves(node) && c.reachable(node) && c.lastRun(node).Held {
		reasons.add("%[1]s is held, and could not be promoted after its removal; run replctl release %[1]s --group %[2]s first", node, c.Group)
	}
	switch {
	case node == c.Node:
		reasons.add("%s is the active; run replctl switchover first", node)
	case m.Leaving.Node != "" && !m.Leaves(node):
		reasons.add("%s is still leaving; change one node at a time", m.Leaving.Node)
	case len(reasons) == 0 && !m.Leaves(node):
		c.checkCopiesAfterRemoval(r, reasons.add)
		c.checkFailoverAfterRemoval(ctx, req, &r, reasons.add)
	}
	r.Allowed, r.Reasons = len(reasons) == 0, reasons
	return r, nil
}

// checkCopiesAfterRemoval refuses to remove the last synchronous standby, unless the operator has
// accepted a single copy of each write (R41), or no other node remains.
func (c *Manager) checkCopiesAfterRemoval(r admin.RemoveNodeResult, refuse func(string, ...any)) {
	losesCopy := r.Sync.K == 0 && r.PreviousSync.K > 0 && c.NextSync().K > 0
	if !losesCopy || len(r.Remaining) == 1 || c.Shrinks(r.Node) {
		return
	}
	refuse("without %[1]s, writes would be acknowledged with one copy; add a data node first, or, to "+
		"accept that, stop %[1]s, run replctl promote %[2]s --sync 0%[3]s, and repeat this command",
		r.Node, c.Node, c.groupFlag())
}

// checkFailoverAfterRemoval determines which nodes could take over from this active after the
// removal (R18). If the removal would leave none, the operator must allow that explicitly.
func (c *Manager) checkFailoverAfterRemoval(ctx context.Context, req admin.RemoveNodeRequest, r *admin.RemoveNodeResult, refuse func(string, ...any)) {
	p := c.TakeoverInput(ctx)
	successors := func(p failover.TakeoverInput) ([]string, []string) {
		o := failover.TakeOver(p)
		if o.Meant {
			return o.Heirs, o.Why
		}
		return o.Able, o.Why
	}
	// A link between two running nodes that is down for a moment must not waive the consent.
	before, _ := successors(withAllLinks(p))
	gone := func(n string) bool { return n == req.Node }
	p.Nodes, p.Witnesses = slices.DeleteFunc(slices.Clone(p.Nodes), gone), slices.DeleteFunc(slices.Clone(p.Witnesses), gone)
	p.Answers = slices.DeleteFunc(slices.Clone(p.Answers), func(x failover.Answer) bool { return gone(x.Node) })
	if p.Members != nil { // the membership after the change has propagated
		terms := *p.Members
		terms.Voters, terms.Former = slices.DeleteFunc(slices.Clone(terms.Voters), gone), nil
		p.Members = &terms
	}
	p.Token.Sync = r.Sync
	loosens := c.Shrinks(req.Node) && !c.Shrinks("")
	for n, s := range p.Stands {
		s.Next, s.Shrink = withoutMember(s.Next, req.Node), s.Shrink || loosens
		s.Nodes, s.Witnesses = slices.DeleteFunc(s.Nodes, gone), slices.DeleteFunc(s.Witnesses, gone)
		p.Stands[n] = s
	}
	delete(p.Stands, req.Node)
	after, why := successors(p)
	r.Successors = after
	if len(after) == 0 && len(before) > 0 && !req.WithoutFailover {
		remedy := "use --without-failover"
		if req.ReplacedBy != "" { // node replace has no such flag
			remedy = fmt.Sprintf("run replctl node remove %s --without-failover --group %s, "+
				"and repeat this command", req.Node, c.Group)
		}
		refuse("after the removal, no node could take over from %s (currently %s can): %s; "+
			"to remove the node anyway, %s",
			c.Node, strings.Join(before, " or "), strings.Join(why, "; "), remedy)
	}
}

// withAllLinks returns p as if all nodes that answer also reached each other.
func withAllLinks(p failover.TakeoverInput) failover.TakeoverInput {
	p.Stands = maps.Clone(p.Stands)
	for n, s := range p.Stands {
		s.Unreached = nil
		p.Stands[n] = s
	}
	return p
}

// withoutMember returns s without node, lowering k if necessary.
func withoutMember(s wal.SyncSet, node string) wal.SyncSet {
	s.Members = slices.DeleteFunc(slices.Clone(s.Members), func(n string) bool { return n == node })
	s.K = min(s.K, len(s.Members))
	return s
}
