package sharding

import (
	"cmp"
	"slices"

	"repld/failover"
	"repld/internal/base/slots"
	"repld/internal/group"
	"repld/internal/group/membership"
	"repld/internal/group/peers"
	"repld/internal/operate/admin"
	"repld/wal"
)

// report is one data node's view of one of its groups. It is not modified after it is published.
type report struct {
	admin.GroupPlacement
	History string `json:"history"` // the group's failover.ClusterID
	// The version of the membership record.
	MembersEpoch  wal.Epoch `json:"members_epoch"`
	MembersChange uint64    `json:"members_change"`

	from Endpoint // the reporting node; zero if no node of the group answers
}

// describeGroup returns this node's report, without the state of the slots.
func (o *Owner) describeGroup() report {
	self, record, nodes := o.group.Roster.LocalProfile(), o.group.Members.Get(), o.options.AllNodes()
	r := report{History: record.Cluster.ID, MembersEpoch: record.Epoch, MembersChange: record.Change}
	r.Group, r.Epoch, r.Active, r.Open = o.claim.group, self.Epoch, self.Holder, self.Open
	profiles := map[string]peers.Profile{self.Node: self}
	for _, p := range o.group.Roster.All() {
		profiles[p.Node] = p.Profile
	}
	for _, m := range membership.List(record, nodes.Without(record.Hearsay...)) {
		node, _ := nodes.Find(m.Node)
		profile, answered := profiles[m.Node]
		member := admin.GroupMember{Node: m.Node, Addr: m.Addr, Witness: node.Witness, Stage: m.Stage}
		member.Online = m.Node == self.Node || answered && m.Stage != admin.StageLeft && !o.group.Voter.Suspected(m.Node)
		if !node.Witness {
			member.Client, member.Lagged = cmp.Or(profile.Client, node.Client), profile.Mode == string(group.ModeLagged)
		}
		r.Members = append(r.Members, member)
	}
	return r
}

// compareReports orders the reports of one group, the most reliable last. Nodes that started empty
// may have formed another history, so the slot record counts before the epoch.
func compareReports(a, b report) int {
	return cmp.Or(
		compareBool(a.hasRecord(), b.hasRecord()), cmp.Compare(a.Epoch, b.Epoch), compareBool(a.Open, b.Open),
		cmp.Compare(a.MembersEpoch, b.MembersEpoch), cmp.Compare(a.MembersChange, b.MembersChange),
		cmp.Compare(a.from.Node, b.from.Node))
}

func compareBool(a, b bool) int {
	switch {
	case a == b:
		return 0
	case a:
		return 1
	}
	return -1
}

func (r report) hasRecord() bool {
	return r.State != admin.SlotsUnclaimed && r.State != admin.SlotsUnknown
}

// expired returns what remains of r when no node of its group answers.
func (r report) expired() report {
	r.State, r.Problem, r.Open, r.from = admin.SlotsUnknown, "none of its data nodes answers", false, Endpoint{}
	r.Members = slices.Clone(r.Members)
	for i := range r.Members {
		r.Members[i].Online = false
	}
	return r
}

// shard returns the group as clients see it.
func (r report) shard(cluster string, owned *slots.Set) slots.Shard {
	s := slots.Shard{Group: r.Group, Slots: owned, Epoch: uint64(r.Epoch), Active: r.Active}
	for _, m := range r.Members {
		host, port := group.HostPort(m.Client)
		if port != 0 && (m.Node == r.Active || m.Stage == admin.StageMember && !m.Lagged) {
			id := slots.NodeID(cluster, r.Group, m.Node)
			s.Nodes = append(s.Nodes, slots.Node{Name: m.Node, ID: id, Host: host, Port: port, Online: m.Online})
		}
	}
	return s
}

// invites reports whether the group's active expects node to run the group.
func (r report) invites(node string) bool {
	m, _ := r.FindMember(node)
	return r.Open && (m.Stage == admin.StageJoining || m.Stage == admin.StageMember)
}

// supersedes reports whether the group's active has no use for the copy of self, whose membership
// record is own and names the nodes in known. Another history supersedes nothing (R23).
func (r report) supersedes(self failover.Peer, own *failover.Members, known failover.Roster) bool {
	blank := own.Epoch == 0 && own.Cluster.ID == ""
	newer := cmp.Or(cmp.Compare(r.MembersEpoch, own.Epoch), cmp.Compare(r.MembersChange, own.Change)) > 0
	m, listed := r.FindMember(self.Name)
	if !r.Open || r.State != admin.SlotsServing || !listed || !newer || !blank && r.History != own.Cluster.ID {
		return false
	}
	// A copy that knows none of the current data nodes cannot catch up, and has to join again.
	connectable := slices.ContainsFunc(r.CurrentMembers(), func(other admin.GroupMember) bool {
		_, is := known.Find(other.Node)
		return is && !other.Witness && other.Node != self.Name
	})
	return m.Stage == admin.StageLeft || m.Witness != self.Witness || blank && !connectable
}
