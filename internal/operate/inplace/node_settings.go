package inplace

import (
	"path/filepath"
	"slices"

	"repld/failover"
	"repld/internal/operate/admin"
	"repld/internal/operate/config"
	"repld/internal/operate/shardrestore"
)

// NodeSettings derives the membership of a restored group from the configuration.
type NodeSettings struct {
	Process, Group *config.Config // of the node, and of the group
	Running        bool           // the node runs
}

// ChooseMembers makes the local node the only member, with the others to be added.
func (s NodeSettings) ChooseMembers(selection shardrestore.Selection) (out Membership, err error) {
	c := s.Group
	if !c.HasToJoin() && c.Token.Store != config.StoreRaft {
		return out, s.checkConfiguredMembers(selection)
	}
	selection.Addrs = map[string]string{c.Node: s.Process.PeerAddr()}
	for _, p := range slices.Concat(s.Process.Peers, c.Peers) {
		selection.Addrs[p.Name] = p.Addr
	}
	if out.Members, err = selection.Members(); err != nil {
		return out, err
	}
	var peers []config.Peer
	for _, m := range out.Members {
		p := config.Peer{Name: m.Name, Addr: m.Addr}
		if i := slices.IndexFunc(s.Process.Peers, func(x config.Peer) bool { return x.Name == m.Name && x.Addr == m.Addr }); i >= 0 {
			p.More, p.Heartbeat = s.Process.Peers[i].More, s.Process.Peers[i].Heartbeat
		}
		if m.Witness {
			p.Role = config.RoleWitness
		}
		peers = append(peers, p)
		out.Roster = append(out.Roster, failover.Peer{Name: p.Name, Addr: p.Addr, More: p.More, Heartbeat: p.Heartbeat, Witness: m.Witness})
	}
	restored, err := s.Process.RestoredSettings(c, peers)
	if err != nil {
		return out, admin.UsageErrorf("%v", err)
	}
	if restored.Token.Store != config.StoreRaft {
		return out, s.checkConfiguredMembers(selection)
	}
	invitation, err := restored.Invitation(c.Node, peers)
	out.Files = map[string][]byte{filepath.Base(c.InvitationPath()): invitation}
	return out, err
}

// checkConfiguredMembers checks a restore of a group whose token is not in its own Raft log. Such a
// token belongs to the former history, or does not allow adding members.
func (s NodeSettings) checkConfiguredMembers(selection shardrestore.Selection) error {
	switch c := s.Group; {
	case s.Running || selection.Named != nil:
		return admin.UsageErrorf("without token.store raft, %s is restored to its configured members while they are stopped; see docs/operating/cluster-mode.md", c.Group)
	case len(c.Join) > 0 || c.Role == config.RoleWitness:
		return admin.UsageErrorf("%s would wait to join %s: list it in peers and in the group's nodes, and move %s and %s away", c.Node, c.Group, c.Data, c.RemovedDir())
	}
	return nil
}
