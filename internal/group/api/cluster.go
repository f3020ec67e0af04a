package api

import (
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
	"repld/wal"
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
	}
	if i := slices.IndexFunc(c.Nodes, isNamed(c.Active)); i >= 0 {
		addObservedLag(c, c.Nodes[i])
	}
	for _, name := range staleVoters(c.Nodes) {
		c.RaiseAlarm("stale-voter "+name, name+": cannot vote, because its token log is an old copy or belongs to another "+
			"cluster; stop it, move the directory token/raft of its group away, and start it again")
	}
	if c.LacksActive() {
		c.RaiseAlarm("no-active", "no reachable node is active: writes are refused")
	}
	c.AtRisk = dataAtRisk(*c)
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
			n.Lag.Bytes, n.Lag.Seconds = s.Bytes, s.Seconds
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

// promotionUnfinished reports whether no log has reached the newest epoch, while some data node is
// silent. The holder of that epoch may then lack what the previous active acknowledged.
func promotionUnfinished(c admin.ClusterStatus) bool {
	reached := slices.ContainsFunc(c.Nodes, func(n admin.NodeStatus) bool { return n.Durable.Epoch == c.Epoch })
	return !reached && slices.ContainsFunc(c.Nodes, func(n admin.NodeStatus) bool { return n.Error != "" && n.Role != admin.RoleWitness })
}

// dataAtRisk returns the data that would be lost if the active and its disk failed now. It applies
// R5 to the known positions.
func dataAtRisk(c admin.ClusterStatus) admin.DataAtRisk {
	var r admin.DataAtRisk
	if of := c.ShipSource(); of != "" {
		r.Statement = fmt.Sprintf("any writes that %s acknowledged after LSN %d, the last record received from the archive",
			of, c.Nodes[0].Durable.LSN)
		return r
	}
	var committed wal.LSN // highest committed LSN that any node reports
	var best wal.LSN
	voters, members, lastActive := 0, 0, ""
	for _, n := range c.Nodes {
		if n.Epoch == c.Epoch && n.Holder != "" {
			lastActive = n.Holder
		}
		committed = max(committed, n.Committed)
		r.Known = r.Known || n.Node == c.Active
	}
	for _, n := range c.Nodes {
		if n.Node == c.Active || n.Error != "" || !n.Voter || n.Epoch != c.Epoch {
			continue
		}
		voters++
		best = max(best, n.Durable.LSN)
		if c.Sync.Has(n.Node) {
			members++
		}
		if n.Durable.LSN >= committed {
			r.Lossless = append(r.Lossless, n.Node)
		}
	}
	if committed > best {
		r.Records = uint64(committed - best)
	}
	enough := c.Sync.K > 0 && members >= len(c.Sync.Members)-c.Sync.K+1
	switch {
	case c.Active == "" && len(r.Lossless) == 0:
		r.Statement = "unknown (there is no active, and no reachable standby is known to have every acknowledged write)"
	case c.Active == "" && c.Sync.K == 0 && lastActive != "" && !slices.Contains(r.Lossless, lastActive):
		r.Statement = "unknown (there is no active, and " + lastActive + " may have acknowledged writes alone)"
	case c.Active == "" && promotionUnfinished(c):
		r.Statement = fmt.Sprintf("unknown (there is no active, and the promotion to epoch %d did not finish)", c.Epoch)
	case c.Active == "" && c.Sync.K > 0 && !enough && !slices.Contains(r.Lossless, lastActive):
		r.Statement = "unknown (there is no active, and too few members of its sync set are reachable)"
	case c.Active == "":
		r.Statement = "none known (there is no active; all writes known to be acknowledged are on " + strings.Join(r.Lossless, ", ") + ")"
	case voters == 0:
		r.Statement = "unknown (no in-sync standby is reachable)"
	case c.Sync.K == 0:
		r.Statement = fmt.Sprintf("writes that no standby has yet (now %d records); sync is 0, so writes are "+
			"acknowledged without a synchronous standby", r.Records)
	case !enough:
		r.Statement = fmt.Sprintf("none expected, but too few standbys are reachable to prove it (%d of %d "+
			"required); a promotion would need --allow-data-loss",
			members, len(c.Sync.Members)-c.Sync.K+1)
	default:
		r.Statement = "none"
		if len(r.Lossless) == 0 {
			r.Statement = "none (the reachable standbys together have every acknowledged write)"
		}
	}
	return r
}
