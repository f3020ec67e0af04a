package group

import (
	"context"
	"slices"

	"repld/failover"
	"repld/internal/group/refusal"
	"repld/internal/operate/admin"
	"repld/replicate"
	"repld/wal"
)

// CheckStop says whether a group would keep serving if node stopped now (R18). c is a fresh status
// of all nodes, and survey runs a new survey. member is false if the group has no such node.
func CheckStop(c admin.ClusterStatus, node string, survey func() failover.TakeoverInput) (check admin.GroupStopCheck, member bool) {
	i := slices.IndexFunc(c.Nodes, func(n admin.NodeStatus) bool { return n.Node == node })
	if i < 0 {
		return check, false
	}
	check.Role = c.Nodes[i].Role
	if len(c.Nodes) == 1 {
		fact := node + " is the only node, so its clients would have no server"
		check.Alone, check.Why = true, []string{fact}
		check.Refusals = refusal.List(refusal.New(failover.ReasonOnlyNode, fact, "to accept that, stop it without a drain"))
		if c.LacksActive() {
			check.Unready = node + " is not active"
		}
		return withFileFault(check, c.Nodes[i]), true
	}
	p := failover.StopInput{TakeoverInput: survey(), Active: c.Active, Epoch: c.Epoch, Lags: map[string]wal.LSN{}}
	p.Behind = map[string]failover.Mono{}
	for _, n := range c.Nodes {
		if n.Node != c.Active {
			continue
		}
		p.NotServing, p.Suspected = n.NotServing, admin.ValueOrZero(n.Failover).Suspects
		for _, s := range n.Standbys {
			if s.State == string(replicate.StateStream) && (s.InSync || !n.Sync.Has(s.Node)) {
				p.Lags[s.Node] = n.Committed - min(n.Committed, s.Durable)
				p.Behind[s.Node] = failover.Mono(s.Seconds * 1e9)
			}
		}
	}
	o := failover.MayStop(p)
	check.Why, check.Unready, check.New = o.Why, o.Unready, c.Epoch == 0 && p.Token.Epoch == 0
	check.Refusals = refusal.List(o.Refusals...)
	check.Successor, check.NeedsSwitchover = o.Successor, o.NeedsSwitchover
	return withFileFault(check, c.Nodes[i]), true
}

// withFileFault refuses the stop of a node that would not start again. It does not quote the fault,
// because the monitoring port serves the check without a login.
func withFileFault(check admin.GroupStopCheck, n admin.NodeStatus) admin.GroupStopCheck {
	if !slices.Contains(n.AlarmNames, admin.AlarmInvalidFiles) {
		return check
	}
	r := refusal.New(refusal.ReasonInvalidFiles, n.Node+" would not start again from its files",
		"correct the file that replctl status names")
	check.InvalidFiles = r.Fact + "; " + r.Remedy
	check.Why = append(check.Why, check.InvalidFiles)
	check.Refusals = append(check.Refusals, refusal.List(r)...)
	return check
}

// CheckStop runs [CheckStop] on this data node.
func (g *Group) CheckStop(ctx context.Context, node string) (check admin.GroupStopCheck, member bool) {
	c := g.status.Cluster.Status(ctx, g.NodeStatus(), false)
	return CheckStop(c, node, func() failover.TakeoverInput { return g.Survey.takeoverInput(ctx, node) })
}
