package restore

import (
	"repld/failover"
	"repld/internal/base/datadir"
	"repld/internal/group/restore/rules"
	"repld/internal/operate/admin"
	"repld/internal/operate/config"
)

func (j *job) selection(p admin.Placement) rules.Selection {
	c := j.config
	return rules.Selection{
		Group: c.Group, Node: c.Node, Named: j.o.Members, First: c.FirstMembers(),
		Addrs: j.o.Process.PeerAddrs(c), Placement: p,
	}
}

// chooseMembers makes the local node the only member of a shard, with the others to be added.
// placement is nil if the node is stopped.
func (j *job) chooseMembers(placement *admin.Placement) (err error) {
	c := j.config
	switch {
	case !c.Sharded() && j.o.Members != nil:
		return admin.UsageErrorf("--members concerns a shard; afterwards, use replctl node replace")
	case !c.Sharded():
		return nil
	case !c.HasToJoin() && c.Token.Store != config.StoreRaft:
		return j.checkConfiguredMembers(placement)
	}
	selection := j.selection(admin.ValueOrZero(placement))
	if j.members, err = selection.Members(); err != nil {
		return err
	}
	peers := j.setRoster()
	restored, err := j.o.Process.RestoredSettings(c, peers)
	if err != nil {
		return admin.UsageErrorf("%v", err)
	}
	if restored.Token.Store != config.StoreRaft {
		return j.checkConfiguredMembers(placement)
	}
	j.copy.Files[datadir.Invitation], err = restored.Invitation(c.Node, peers)
	if err == nil && placement != nil && !j.o.Alone {
		err = selection.CheckStandby(j.members)
	}
	return err
}

// setRoster gives the copy its members, and returns them as a configuration would list them.
func (j *job) setRoster() (peers []config.Peer) {
	for _, m := range j.members {
		p := j.o.Process.PeerAt(m.Name, m.Addr)
		if m.Witness {
			p.Role = config.RoleWitness
		}
		peers = append(peers, p)
		j.copy.Roster = append(j.copy.Roster, failover.Peer{
			Name: p.Name, Addr: p.Addr, More: p.More, Heartbeat: p.Heartbeat, Witness: m.Witness,
		})
		if m.Name != j.config.Node {
			j.record.Add = append(j.record.Add, m)
		}
	}
	return peers
}

// checkConfiguredMembers checks a restore of a shard whose token is not in its own Raft log. Such a
// token belongs to the former history, or does not allow adding members.
func (j *job) checkConfiguredMembers(placement *admin.Placement) error {
	switch c := j.config; {
	case placement != nil || j.o.Members != nil:
		return admin.UsageErrorf("without token.store raft, %s is restored to its configured "+
			"members while they are stopped; see docs/operating/restore.md", c.Group)
	case len(c.Join) > 0 || c.Role == config.RoleWitness:
		return admin.UsageErrorf("%s would wait to join %s: list it in peers and in the group's "+
			"nodes, and move %s and %s away", c.Node, c.Group, c.Data, c.RemovedDir())
	}
	return nil
}
