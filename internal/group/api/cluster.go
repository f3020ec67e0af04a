package api

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"repld/failover"
	"repld/internal/base/slots"
	"repld/internal/group/membership"
	"repld/internal/group/peers"
	"repld/internal/operate/admin"
)

// Cluster asks all nodes of a group on behalf of one, which may be a witness.
type Cluster struct {
	Name  string
	Group string     // empty for the default group
	Node  string     // the node that asks
	Slots *slots.Set // nil unless cluster mode is on

	Nodes  Nodes
	Record func() *failover.Members // returns the membership record
	Peers  *peers.Client
	// DiagnoseHost checks the settings and the host of the process. It may be nil.
	DiagnoseHost func(context.Context) admin.Checkup
}

// Status builds a cluster status from own and, unless local is set, the status of all other nodes.
func (cl Cluster) Status(ctx context.Context, own admin.NodeStatus, local bool) admin.ClusterStatus {
	c := admin.ClusterStatus{Cluster: cl.Name, Group: cl.Group, ReportedBy: cl.Node, Time: time.Now(), Nodes: []admin.NodeStatus{own}}
	if !local {
		others := cl.Nodes.OtherNodes()
		rows := make([]admin.NodeStatus, len(others))
		ctx, cancel := context.WithTimeout(ctx, cl.Peers.Timeouts.Status())
		defer cancel()
		var asked sync.WaitGroup
		for i, p := range others {
			asked.Go(func() {
				rows[i] = cl.Peers.Status(ctx, p.Name)
				rows[i].Address = p.Addr
				if p.Witness {
					rows[i].Role = admin.RoleWitness // even if it is unreachable
				}
			})
		}
		asked.Wait()
		c.Nodes = append(c.Nodes, rows...)
		slices.SortFunc(c.Nodes, func(a, b admin.NodeStatus) int { return strings.Compare(a.Node, b.Node) })
	}
	if cl.Slots != nil {
		c.Slots = cl.Slots.String()
	}
	c.Members = membership.List(cl.Record(), cl.Nodes.AllNodes())
	summarizeCluster(&c)
	return c
}

// summarizeCluster derives the cluster-wide fields from the node rows.
func summarizeCluster(c *admin.ClusterStatus) {
	for _, n := range c.Nodes {
		c.Epoch = max(c.Epoch, n.Epoch)
	}
	for _, n := range c.Nodes {
		if n.Epoch != c.Epoch {
			continue
		}
		if n.Role == admin.RoleActive {
			c.Active = n.Node
		}
		if n.Sync.Version > c.Sync.Version {
			c.Sync = n.Sync
		}
	}
	for _, n := range c.Nodes {
		if n.Error != "" {
			c.RaiseAlarm("no-answer "+n.Node, n.Node+": does not answer")
		}
		if n.NotServing != "" {
			c.RaiseAlarm("not-serving "+n.Node, n.Node+": the active cannot serve: "+n.NotServing)
		}
		if n.AwaitedSalvage != "" {
			c.RaiseAlarm("awaits-salvage", n.AwaitedSalvage)
		}
	}
	if i := slices.IndexFunc(c.Nodes, isNamed(c.Active)); i >= 0 {
		addObservedLag(c, c.Nodes[i])
	}
	for _, name := range staleVoters(c.Nodes) {
		c.RaiseAlarm("stale-voter "+name, name+": cannot vote, because its token log is an old copy or belongs to another "+
			"cluster; stop it, move the directory token/raft of its group away, and start it again")
	}
	if c.LacksActive() {
		c.RaiseAlarm("no-active", "no reachable node is active")
	}
	c.AtRisk = dataAtRisk(*c, false)
}

func isNamed(name string) func(admin.NodeStatus) bool {
	return func(n admin.NodeStatus) bool { return n.Node == name }
}

// lagAlarmSeconds is the lag of a member of the sync set that raises an alarm.
const lagAlarmSeconds = 5

// addObservedLag gives each standby the lag that the active sees (R34).
func addObservedLag(c *admin.ClusterStatus, active admin.NodeStatus) {
	for _, s := range active.Standbys {
		i := slices.IndexFunc(c.Nodes, isNamed(s.Node))
		if i < 0 || s.Seconds == 0 || c.Nodes[i].Error != "" {
			continue
		}
		if n := &c.Nodes[i]; n.Durable.LSN < active.Durable.LSN {
			n.Lag.Records = uint64(active.Durable.LSN - n.Durable.LSN)
			// The active has no estimate during a snapshot.
			n.Lag.Bytes = cmp.Or(s.Bytes, n.Lag.Bytes)
			n.Lag.Seconds = s.Seconds
		}
		if s.InSync && s.Seconds >= lagAlarmSeconds {
			c.RaiseAlarm("standby-behind "+s.Node, fmt.Sprintf("%s: is %.0f s behind, so writes "+
				"that need it would wait; check its disk and its network", s.Node, s.Seconds))
		}
	}
}

// staleVoters returns the nodes whose token log some node has found unusable.
func staleVoters(nodes []admin.NodeStatus) (names []string) {
	for _, n := range nodes {
		names = append(names, admin.ValueOrZero(n.Token).Stale...)
	}
	slices.Sort(names)
	return slices.Compact(names)
}
