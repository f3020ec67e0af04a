package inplace

import (
	"repld/failover"
	"repld/internal/operate/admin"
	"repld/internal/restore/rules"
)

// MemberSettings is what the configuration says about the members that the group can have.
type MemberSettings struct {
	Fixed      bool // the token is known not to be in the group's own Raft log
	WouldJoin  bool // the node is not one of the group's configured data nodes
	RemovedDir string
	Addrs      map[string]string // peer addresses, by node
	// Invite returns the Roster and Files for the members. Files is nil if the settings that they
	// imply keep the token outside the group.
	Invite func([]rules.Member) (Membership, error)
}

// Membership lets the local node start as the only member of the group, and add the others.
type Membership struct {
	// Members is nil if the group cannot add members, and starts with the configured ones.
	Members []rules.Member
	Roster  failover.Roster
	Files   map[string][]byte // further files of the group's directory, by name
}

// chooseMembers makes the local node the only member, with the others to be added.
func (o Options) chooseMembers(selection rules.Selection) (Membership, error) {
	settings := o.Group.Members
	if settings.Fixed {
		return Membership{}, o.checkConfiguredMembers(selection)
	}
	selection.Addrs = settings.Addrs
	members, err := selection.Members()
	if err != nil {
		return Membership{}, err
	}
	out, err := settings.Invite(members)
	out.Members = members
	if err == nil && out.Files == nil {
		err = o.checkConfiguredMembers(selection)
	}
	return out, err
}

// checkConfiguredMembers checks a restore of a group whose token is not in its own Raft log. Such a
// token belongs to the former history, or does not allow adding members.
func (o Options) checkConfiguredMembers(s rules.Selection) error {
	switch g := o.Group; {
	case o.Node != nil || s.Named != nil:
		return admin.UsageErrorf("without token.store raft, %s is restored to its configured "+
			"members while they are stopped; see docs/operating/cluster-mode.md", s.Group)
	case g.Members.WouldJoin:
		return admin.UsageErrorf("%s would wait to join %s: list it in peers and in the group's "+
			"nodes, and move %s and %s away", s.Node, s.Group, g.DataDir, g.Members.RemovedDir)
	}
	return nil
}
