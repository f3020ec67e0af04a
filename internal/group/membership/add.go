package membership

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"repld/failover"
	"repld/internal/operate/admin"
	"repld/internal/operate/certs"
)

// AddNode adds a new or previously removed node, optionally as the replacement of another node.
func (c *Manager) AddNode(ctx context.Context, req admin.AddNodeRequest, emit func(admin.Event)) (admin.AddNodeResult, error) {
	m := c.awaitSettled(ctx)
	r, next, err := c.planAdd(ctx, m, req)
	switch {
	case err != nil || r.Already || req.Plan:
		return r, err
	case !r.Allowed:
		return r, refusalError(r.Reasons)
	case next != m:
		if err := c.compareAndSwapRecord(m, next); err != nil {
			return r, err
		}
	}
	c.Sender.RetrySeed(req.Node)
	if next.Joins(req.Node) && !c.Sharded {
		emit(admin.Event{Message: fmt.Sprintf(`%s may join: unless it is running, start it with `+
			`an empty data directory and join: ["%s"]`, req.Node, strings.Join(r.Join, `", "`))})
	}
	if c.ExcludedFromSync(r.Replaces) && slices.Contains(r.Sync.Members, r.Node) {
		emit(admin.Event{Message: fmt.Sprintf("warning: sync.members excludes %[1]s, but %[2]s "+
			"will count toward sync.k; to exclude it too, list %[2]s under peers but not in "+
			"sync.members on each node, and restart them", r.Replaces, r.Node)})
	}
	if req.Replaces != "" {
		if err := c.removeReplaced(ctx, req, emit); err != nil {
			return r, err
		}
	}
	return r, c.awaitJoin(ctx, req.Node, emit, func(*failover.Members) bool { return false })
}

// awaitJoin waits until a joining node votes in elections and in the token store, or until enough
// returns true.
func (c *Manager) awaitJoin(ctx context.Context, node string, emit func(admin.Event), enough func(*failover.Members) bool) error {
	return c.watchProgress(ctx, node, emit, func(m *failover.Members) (done, on bool) {
		s := c.Propagation()
		votes := slices.Contains(m.Voters, node) && (s.Token == nil || slices.Contains(s.Token, node) && c.TakeoverInput(ctx).Stands[node].Voteless == "")
		return (votes || enough(m)) && m.Unspread(s) == "", m.Joins(node) || slices.Contains(m.Voters, node)
	})
}

// removeReplaced removes the replaced node once the new one has caught up, so that no write has
// fewer copies than before. A dead node is removed before the new one votes; otherwise the new node
// would immediately be required for a majority.
func (c *Manager) removeReplaced(ctx context.Context, req admin.AddNodeRequest, emit func(admin.Event)) error {
	err := c.awaitJoin(ctx, req.Node, emit, func(m *failover.Members) bool { return m.Joining.Filled && !c.reachable(req.Replaces) })
	if err == nil { // after a failover, a member may have to connect or catch up again
		err = c.watchProgress(ctx, req.Node, emit, func(m *failover.Members) (done, on bool) { return c.isReady(req.Node), m.MayCount(req.Node) })
	}
	if err == nil {
		_, err = c.RemoveNode(ctx, admin.RemoveNodeRequest{Node: req.Replaces, ReplacedBy: req.Node, WithoutFailover: !c.reachable(req.Replaces)}, emit)
	}
	return err
}

// planAdd returns the expected result or the reasons for a refusal, and the membership after the
// first step. That is m if the step was already taken.
func (c *Manager) planAdd(ctx context.Context, m *failover.Members, req admin.AddNodeRequest) (r admin.AddNodeResult, next *failover.Members, err error) {
	all := c.AllNodes()
	was, known := all.Find(req.Node)
	p, err := peerFromRequest(all, req)
	if err != nil {
		return r, nil, err
	}
	old := replacementOf(req).Old
	r = admin.AddNodeResult{Node: p.Name, Plan: req.Plan, Witness: p.Witness, Replaces: old}
	stay := all.Without(m.Left...).Without(p.Name, old)
	c.fillAddResult(&r, stay)
	reasons, next := c.checkPreconditions(m, req.Replaces), m
	checkAddressFree(&reasons, stay, p)
	inside, same := known && !m.IsOut(p.Name), slices.Equal(was.Addrs(), p.Addrs()) && was.Witness == p.Witness
	switch overlap := checkReplacement(m, req, inside); {
	case old != "" && p.Witness && !c.isWitness(old):
		reasons.add("%[1]s is a data node and %[2]s would be a witness, so a copy would be lost; replace %[1]s with a data node, or add the witness and then run replctl node remove %[1]s", old, p.Name)
	case len(overlap) > 0:
		reasons = overlap
	case c.Sharded && !inside && c.reachable(old) && c.lastRun(old).Held:
		reasons.add("%[1]s is held, and its state would not move with the group; run replctl release %[1]s --group %[2]s first", old, c.Group)
	case req.Replaces == c.Node:
		reasons.add("%s is the active; run replctl switchover first", c.Node)
	case inside && !same:
		reasons.add("%s is already a member, at %s; use replctl node set-address, or remove it first", p.Name, was.Addr)
	case m.Leaving.Node != "" && !m.Leaves(old), m.Joining.Node != "" && !m.Joins(p.Name):
		reasons.add("%s is still leaving or joining; change one node at a time", changingNode(m))
	case inside:
		joined := !m.Joins(p.Name) && (!slices.Contains(m.Voters, p.Name) || c.inTokenLog(p.Name))
		r.Already, reasons = joined && (req.Replaces == "" || m.IsOut(req.Replaces)), nil
	case same: // its entry in the configuration files is still valid
		next = m.Join(p.Name, "a person at "+c.Node)
	default:
		if next, err = m.Enroll(all, p, "a person at "+c.Node); err != nil {
			reasons.add("%v", err)
		}
	}
	if req.Plan && !inside && !p.Witness {
		r.Copy = c.EstimateCopy()
	}
	_, recorded := m.Replacing()
	// An active of an older release may have begun the replacement without recording it.
	if adopts := m.Joins(p.Name) && old != "" && !m.IsOut(old) && !recorded; len(reasons) == 0 && (next != m || adopts) {
		if next, err = c.recordAddition(ctx, next, req); err != nil {
			reasons.add("%v", err)
		}
	}
	if r.Allowed, r.Reasons = len(reasons) == 0, reasons; r.Allowed && next.Intent.Delays[p.Name].Inherited {
		r.Delay = next.Intent.Delays[p.Name].For
	}
	return r, next, nil
}

// inTokenLog reports whether a node votes in the token log, if there is one. That is the last step
// of adding it, which a repeated command has to wait for too.
func (c *Manager) inTokenLog(node string) bool {
	voters := c.Propagation().Token
	return voters == nil || slices.Contains(voters, node)
}

// peerFromRequest validates a request and returns the node that it describes.
func peerFromRequest(all failover.Roster, req admin.AddNodeRequest) (failover.Peer, error) {
	was, known := all.Find(req.Node)
	replaced := replacementOf(req).Old
	old, replaces := all.Find(replaced)
	switch {
	case !certs.ValidNodeName(req.Node):
		return was, admin.UsageErrorf("%q is not a valid node name (%s)", req.Node, certs.NodeNameRule)
	case replaced == req.Node:
		return was, admin.UsageErrorf("a node cannot replace itself; to replace its disk, start %s with an empty data directory", req.Node)
	case req.Replaces != "" && req.Replaces != replaced:
		return was, admin.UsageErrorf("%s cannot replace both %s and %s", req.Node, req.Replaces, replaced)
	case replaced != "" && !replaces:
		return was, admin.UsageErrorf("node %q is not a member of this cluster; see replctl node list", replaced)
	case known && len(req.Addrs) == 0:
		was.Witness = was.Witness || req.Witness
		return was, nil
	}
	return withAddrs(failover.Peer{Name: req.Node, Witness: req.Witness || old.Witness}, req.Addrs)
}

// fillAddResult fills in the nodes and the sync set that the cluster will have after the node has
// joined.
func (c *Manager) fillAddResult(r *admin.AddNodeResult, stay failover.Roster) {
	r.Nodes = slices.Sorted(slices.Values(append(stay.Names(), r.Node)))
	for _, p := range stay {
		if !p.Witness {
			r.Join = append(r.Join, p.Addr)
		}
	}
	r.Sync = c.NextSync()
	r.Sync.Members = slices.DeleteFunc(r.Sync.Members, func(n string) bool { return n == r.Node || n == r.Replaces })
	if !r.Witness && !c.ExcludedFromSync(r.Node) {
		r.Sync.Members = append(r.Sync.Members, r.Node)
	}
	r.Sync.K = min(c.K, len(r.Sync.Members))
}
