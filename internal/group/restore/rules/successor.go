package rules

import (
	"cmp"
	"slices"
	"strings"

	"repld/failover"
	"repld/internal/operate/admin"
	"repld/wal"
)

// Successor tells the members of a group how its restored history begins.
type Successor struct {
	History string    `json:"history"`
	Epoch   wal.Epoch `json:"epoch"`
	// Branch lets any member tell a repeated command from a new one.
	Branch *admin.Branch `json:"branch,omitempty"`
	// Users are those whose lines in the ACL file become comments.
	Users []string `json:"users,omitempty"`

	// The other fields are set unless the group is a shard, which adds its members one by one.
	Membership Membership `json:"membership,omitzero"`
	// Absent are the members that were not sealed. They count as removed, and are added when they
	// return, unless the group has Size members again.
	Absent []string `json:"absent,omitempty"`
	Size   int      `json:"size,omitempty"`
	// Promotes is the node that asks for its promotion, if the nodes were running.
	Promotes string `json:"promotes,omitempty"`
}

// Membership has the fields of [failover.Members] that say who belongs to a group. The zero value
// stands for the configured nodes.
type Membership struct {
	Epoch  wal.Epoch       `json:"epoch,omitempty"`
	Change uint64          `json:"change,omitempty"`
	Roster failover.Roster `json:"roster,omitempty"`
	Left   []string        `json:"left,omitempty"`
}

func (m Membership) newer(o Membership) bool {
	return cmp.Or(cmp.Compare(m.Epoch, o.Epoch), cmp.Compare(m.Change, o.Change)) > 0
}

// Members returns the membership record with which each member begins.
func (s *Successor) Members() *failover.Members {
	m := s.Membership
	return &failover.Members{
		Cluster: failover.ClusterID{ID: s.History, Final: true},
		Roster:  m.Roster, Left: m.Left, Moved: len(m.Roster)+len(m.Left) > 0,
	}
}

// Lineage is what an open group has to know about its restores. It is zero if there were none.
type Lineage struct {
	Restored bool
	Replaced []string  // histories whose archive and token it may take over
	Epoch    wal.Epoch // all lower ones belong to those
	Prepared bool      // this node has coordinated the restore, and a standby has its state
}

// Successor returns what follows from a branch that [Decide] has returned for f.
func (f *Facts) Successor(b admin.Branch) *Successor {
	s := &Successor{History: b.History, Epoch: b.Epoch, Branch: &b, Users: b.Logins.Archived}
	if !f.Unsharded {
		return s
	}
	last := f.lastMembership()
	s.Membership = Membership{Roster: last.Roster, Left: sortedSet(last.Left, b.Absent)}
	s.Absent = b.Absent
	s.Size = len(b.Members)
	if !f.Stopped {
		s.Promotes = f.Coordinator
	}
	return s
}

// lastMembership returns the newest membership. The coordinator's is preferred among equals.
func (f *Facts) lastMembership() Membership {
	last := f.machine(f.Coordinator).Membership
	for _, m := range f.Machines {
		if m.Membership.newer(last) {
			last = m.Membership
		}
	}
	return last
}

// checkMembers refuses a restore after which a group that is not a shard could not start.
func (d *decision) checkMembers() error {
	if !d.Unsharded {
		return nil
	}
	last := d.lastMembership()
	if slices.Contains(last.Left, d.Coordinator) {
		return d.refuse(ReasonMembers, d.Coordinator+" has been removed", "restore on a member")
	}
	roster := last.Roster
	if roster == nil {
		roster = d.Configured
	}
	roster = roster.Without(last.Left...)
	d.branch.Members = sortedSet(roster.Names())
	for _, p := range roster {
		if d.machine(p.Name).Contact != Answered && !(d.Stopped && p.Witness) {
			d.branch.Absent = append(d.branch.Absent, p.Name)
		}
	}
	all, _ := roster.Roles()
	running, _ := roster.Without(d.branch.Absent...).Roles()
	d.branch.NeedsAlone = len(running) == 1 && len(all) > 1
	fact := "there is no answer from " + strings.Join(d.branch.Absent, ", ")
	switch {
	case len(d.branch.Absent) == 0:
	case d.Stopped && d.FixedMembers: // they are given up, and the promotion asks for consent
		d.branch.Absent = nil
	case d.Stopped || d.FixedMembers:
		return d.refuse(ReasonNotSealed, fact, d.startRemedy(d.branch.Absent))
	case len(running) == 1 && len(all) > 1 && !d.Alone:
		remedy := d.startRemedy(d.branch.Absent) + ", or accept a single copy of writes with --alone"
		return refusal(d.Group, ReasonMembers, fact, remedy, &admin.Consents{Alone: true})
	}
	return nil
}

// startRemedy is the remedy for members that have not answered.
func (d *decision) startRemedy(nodes []string) string {
	const start = "start repld there, with an empty data directory if its own is lost"
	giveUp := "--give-up " + strings.Join(nodes, ",")
	switch {
	case !d.Stopped:
		return start
	case d.FixedMembers:
		return "this node keeps trying: " + start + ", or repeat the restore with " + giveUp
	}
	return "this node keeps trying: " + start + ", or run replctl restore --in-place with " + giveUp
}
