package sharding

import (
	"cmp"
	"maps"
	"reflect"
	"slices"

	"repld/failover"
	"repld/internal/group/membership"
	"repld/internal/group/peers"
	"repld/internal/operate/admin"
	"repld/internal/operate/settings"
	"repld/wal"
)

// report is one data node's view of one of its groups. It is not modified after it is published.
type report struct {
	admin.GroupPlacement
	History string `json:"history"` // the group's failover.ClusterID
	// The version of the membership record.
	MembersEpoch  wal.Epoch `json:"members_epoch"`
	MembersChange uint64    `json:"members_change"`
	Lapsed        bool      `json:"lapsed,omitempty"` // Open, but the active has no lease
	// Follows is set if a standby reaches an active that serves. The reader may not reach that one.
	Follows bool `json:"follows,omitempty"`
	// Applied has each data node's LSN. Its changes do not count as changes of the report.
	Applied map[string]uint64 `json:"applied,omitempty"`

	from   Endpoint // the reporting node; zero if no node of the group answers
	cutOff bool     // in a local report: see [Owner.isCutOff]
}

// describeGroup returns this node's report, without the state of the slots.
func (o *Owner) describeGroup() report {
	self, record, nodes := o.group.Roles.LocalProfile(), o.group.Members.Get(), o.options.AllNodes()
	r := report{History: record.Cluster.ID, MembersEpoch: record.Epoch, MembersChange: record.Change}
	r.from = o.directory.o.Self
	r.Group, r.Epoch, r.Active, r.Open = o.claim.group, self.Epoch, self.Holder, self.Open
	active, reached := o.remoteActive()
	serving := o.contact().Active
	r.Lapsed, r.Follows = r.Open && !serving, reached && active.Node == r.Active && serving
	r.Applied = map[string]uint64{}
	r.RecordsMoves = true
	replacement, _ := record.Replacing()
	r.Failback = o.group.FailbackTarget()
	profiles := map[string]peers.Profile{self.Node: self}
	for _, p := range o.group.Roles.All() {
		profiles[p.Node] = p.Profile
	}
	for _, m := range membership.List(record, nodes.Without(record.Hearsay...)) {
		node, _ := nodes.Find(m.Node)
		profile, answered := profiles[m.Node]
		member := admin.GroupMember{Node: m.Node, Addr: m.Addr, Witness: node.Witness, Stage: m.Stage}
		member.Online = m.Node == self.Node || answered && m.Stage != admin.StageLeft && !o.group.Voter.Suspected(m.Node)
		if !node.Witness {
			member.Client, member.Lagged = cmp.Or(profile.Client, node.Client), profile.Mode == string(settings.ModeLagged)
			member.Loading, member.StandbyReads, member.Held = answered && !profile.Voter, profile.Reads, profile.Held
			if answered {
				r.Applied[m.Node] = uint64(profile.Applied)
			}
		}
		if m.Node == replacement.New {
			member.Replaces = replacement.Old
		}
		r.Members = append(r.Members, member)
	}
	return r
}

// sameAs reports whether two reports differ at most in Applied.
func (r report) sameAs(other report) bool {
	r.Applied, other.Applied = nil, nil
	return reflect.DeepEqual(r, other)
}

// bestReport returns the most reliable of the reports of one group. Epochs and versions count only
// within one history (R23). Between histories it prefers the one that can serve, and then previous,
// which was chosen last.
func bestReport(all []report, previous string) report {
	byHistory := map[string]report{}
	for _, r := range all {
		if best, ok := byHistory[r.History]; !ok || compareInHistory(r, best) > 0 {
			byHistory[r.History] = r
		}
	}
	return slices.MaxFunc(slices.Collect(maps.Values(byHistory)), func(a, b report) int {
		return cmp.Or(
			compareBool(a.hasRecord(), b.hasRecord()), compareBool(a.State == admin.SlotsServing, b.State == admin.SlotsServing),
			compareBool(a.hasActive(), b.hasActive()),
			compareBool(a.hasQuorum(), b.hasQuorum()), compareBool(a.History == previous, b.History == previous),
			cmp.Compare(a.from.Node, b.from.Node))
	})
}

// compareInHistory orders the reports of one history, the most reliable last. A node that is being
// seeded knows the epoch but not the state, so the slot record counts first.
func compareInHistory(a, b report) int {
	return cmp.Or(
		compareBool(a.hasRecord(), b.hasRecord()), cmp.Compare(a.Epoch, b.Epoch), compareBool(a.Open, b.Open),
		cmp.Compare(a.MembersEpoch, b.MembersEpoch), cmp.Compare(a.MembersChange, b.MembersChange),
		compareBool(a.Follows, b.Follows), compareBool(a.hasQuorum(), b.hasQuorum()), cmp.Compare(a.from.Node, b.from.Node))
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
	r.Lapsed, r.Follows, r.Members = false, false, slices.Clone(r.Members)
	for i := range r.Members {
		m := &r.Members[i]
		m.Online, m.Loading, m.StandbyReads = false, false, false
	}
	return r
}

// hasActive reports whether the group has an active that can answer clients.
func (r report) hasActive() bool { return r.Open && !r.Lapsed || r.Follows }

// serves reports whether the group serves its slots.
func (r report) serves() bool { return r.hasActive() && r.State == admin.SlotsServing }

// isFromFormerMember reports whether r comes from a node that was no member when the group last had
// an active, and that knows nothing newer than last, the best report so far. Such a report must not
// take the place of the members' reports while those do not answer.
func (r report) isFromFormerMember(members []admin.GroupMember, last report) bool {
	isMember := slices.ContainsFunc(members, func(m admin.GroupMember) bool { return m.Node == r.from.Node })
	current := r.History == last.History &&
		cmp.Or(cmp.Compare(r.MembersEpoch, last.MembersEpoch), cmp.Compare(r.MembersChange, last.MembersChange)) >= 0
	return len(members) > 0 && !isMember && !current && !r.hasActive() && !r.hasQuorum()
}

// hasQuorum reports whether the reporting node reaches a majority of the voters. The active of a
// pair needs none, because only an operator can replace it.
func (r report) hasQuorum() bool {
	voters, online := 0, 0
	for _, m := range r.Members {
		if m.Stage == admin.StageMember || m.Stage == admin.StageLeaving {
			if voters++; m.Online {
				online++
			}
		}
	}
	return 2*online > voters || voters == 2 && online == 1 && r.from.Node == r.Active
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
