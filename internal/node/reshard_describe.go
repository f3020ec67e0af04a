package node

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"repld/internal/base/bytesize"
	"repld/internal/base/slots"
	"repld/internal/operate/admin"
	"repld/internal/operate/settings"
	"repld/internal/reshard/protocol"
)

// describeCluster implements reshard.Options.Describe.
func (n *Node) describeCluster() (protocol.Cluster, []protocol.Node) {
	own := protocol.Group{Name: n.o.Group, Slots: cmp.Or(n.o.Slots, slots.All()).Ranges()}
	own.Nodes = reachableNodes(n.dataNodes(), n.group.Self.Holder())
	c := protocol.Cluster{Name: n.o.Cluster, ClusterMode: n.slots != nil, Groups: []protocol.Group{own}}
	if n.slots != nil {
		c.Groups = append(c.Groups, n.otherShards()...)
	}
	c.Others = slices.DeleteFunc(slices.Clone(n.o.AllGroups), func(name string) bool { return c.Group(name) != nil })
	return c, own.Nodes
}

func (n *Node) otherShards() (groups []protocol.Group) {
	m := n.slots.Map()
	for _, g := range n.slots.Placement().Groups {
		if shard := m.Group(g.Group); shard != nil && g.Group != n.o.Group {
			nodes := reachableNodes(g.CurrentMembers(), g.Active)
			groups = append(groups, protocol.Group{Name: g.Group, Slots: shard.Slots.Ranges(), Nodes: nodes})
		}
	}
	return groups
}

// dataNodes describes the data nodes of this group. Unlike a placement, it needs no cluster mode.
// Online only means that a node has described itself since this one started.
func (n *Node) dataNodes() []admin.GroupMember {
	members := []admin.GroupMember{{Node: n.o.Name, Client: n.o.AdvertisedAddr, Lagged: n.o.Mode == settings.ModeLagged, Online: true}}
	profiles := n.group.Roles.All()
	for _, name := range n.o.DataPeers() {
		m := admin.GroupMember{Node: name, Client: n.o.ClientAddr(name)}
		for _, p := range profiles {
			if p.Node == name {
				m.Client, m.Lagged, m.Online = cmp.Or(p.Client, m.Client), p.Mode == string(settings.ModeLagged), true
			}
		}
		members = append(members, m)
	}
	return members
}

// reachableNodes returns the members whose client address is known, with the active first.
func reachableNodes(members []admin.GroupMember, active string) (nodes []protocol.Node) {
	for _, m := range members {
		node := protocol.Node{Name: m.Node, Addr: m.Client, Lagged: m.Lagged && m.Node != active}
		switch {
		case m.Witness || m.Client == "":
		case m.Node == active:
			nodes = slices.Insert(nodes, 0, node)
		default:
			nodes = append(nodes, node)
		}
	}
	return nodes
}

// reshardObstacles implements reshard.Options.Obstacles.
func (n *Node) reshardObstacles() (found []string) {
	if n.importer.Unfinished() {
		found = append(found, "an import or a hand-back is unfinished; see replctl import --status")
	}
	// The new cluster would accept writes without the undone ones, and could not salvage them.
	if why := n.group.AwaitedSalvage(); why != "" {
		found = append(found, why)
	}
	if _, err := n.importSlots(); err != nil {
		found = append(found, err.Error())
	}
	for _, m := range n.dataNodes() {
		if m.Online && m.Client == "" {
			found = append(found, fmt.Sprintf("node %s has no address for clients; set client.tcp, and client.announce if that has no host", m.Node))
		}
	}
	return found
}

// logins implements reshard.Options.Logins.
func (n *Node) logins() protocol.Logins {
	return protocol.Logins{Replicated: n.o.Client.ReplicatedUsers, File: slices.Sorted(maps.Keys(n.server.FileUsers()))}
}

// describeService implements reshard.Options.Service.
func (n *Node) describeService() *protocol.Service {
	own := n.group.NodeStatus()
	detection := admin.ValueOrZero(own.Failover)
	limits := n.server.LocalParams()
	limits["limits.write_rows"] = fmt.Sprint(n.o.Limits.WriteRows)
	limits["limits.commit_timeout"] = n.o.Limits.CommitTimeout.String()
	limits["client.output_limit"] = bytesize.Format(int64(n.o.Client.MaxOutputBytes))
	limits["proto-max-bulk-len"] = bytesize.Format(int64(n.o.Client.Limits.MaxBulk))
	return &protocol.Service{
		SyncStandbys: own.Sync.K,
		Automatic:    detection.Mode == "automatic" && detection.Paused == nil,
		Archives:     n.o.Archive.URL != "",
		Down:         detection.Suspects,
		Alarms:       own.AlarmNames,
		Limits:       limits,
		Subscribers:  n.server.Subscribers(protocol.MaxSubscribers),
	}
}
