package group

import (
	"cmp"
	"context"
	"slices"

	"repld/failover"
	"repld/internal/group/election"
	"repld/internal/operate/settings"
	"repld/replicate"
)

// Peer is another node of the cluster.
type Peer = failover.Peer

// SetMembers makes the peer lists follow the membership record m.
func (o *Options) SetMembers(m *election.Members) { o.members = m }

// membershipRecord returns the membership record, or nil before SetMembers is called.
func (o *Options) membershipRecord() *failover.Members {
	if o.members == nil {
		return nil
	}
	return o.members.Get()
}

// AllNodes returns all nodes, including this one and removed nodes, which may rejoin.
func (o *Options) AllNodes() failover.Roster {
	if m := o.membershipRecord(); m != nil && m.Roster != nil {
		return m.Roster
	}
	return o.ConfiguredNodes()
}

// ConfiguredNodes returns the nodes listed in the configuration, including this one.
func (o *Options) ConfiguredNodes() failover.Roster { return append(slices.Clone(o.Peers), o.Own) }

// OtherNodes returns the other nodes, except those that were removed from the cluster.
func (o *Options) OtherNodes() failover.Roster {
	return slices.AppendSeq(failover.Roster{}, o.eachOtherNode)
}

func (o *Options) eachOtherNode(yield func(Peer) bool) {
	m, named := o.membershipRecord(), o.Peers
	if m != nil && m.Roster != nil {
		named = m.Roster
	}
	for _, p := range named {
		if p.Name != o.Name && !m.IsOut(p.Name) && !yield(p) {
			return
		}
	}
}

// PeerNames lists all other nodes.
func (o *Options) PeerNames() []string {
	names := make([]string, 0, len(o.Peers))
	for p := range o.eachOtherNode {
		names = append(names, p.Name)
	}
	return names
}

// DataPeers lists the other nodes that are known to hold data.
func (o *Options) DataPeers() []string {
	return slices.DeleteFunc(o.membershipRecord().KnownData(o.ConfiguredNodes()), func(n string) bool { return n == o.Name })
}

// IsWitness reports whether node is a witness.
func (o *Options) IsWitness(node string) bool {
	p, _ := o.AllNodes().Find(node)
	return p.Witness
}

// ClientAddr returns where clients reach another node, "" if it is not configured.
func (o *Options) ClientAddr(node string) string {
	own, _ := o.Peers.Find(node)
	p, _ := o.OtherNodes().Find(node)
	return cmp.Or(own.Client, p.Client)
}

// hasMoved reports whether the address of another node differs from the configured one.
func (o *Options) hasMoved(node string) bool {
	configured, _ := o.Peers.Find(node)
	current, _ := o.OtherNodes().Find(node)
	return configured.Addr != current.Addr
}

// syncMembers returns the members of the sync set while this node is active: the configured members
// and any data nodes added since. The active itself is never a member.
func (o *Options) syncMembers() []string {
	return slices.DeleteFunc(o.syncCandidates(), o.excludedFromSync)
}

// syncCandidates returns the other data nodes whose acks may count toward a commit.
func (o *Options) syncCandidates() []string {
	return slices.DeleteFunc(o.DataPeers(), func(n string) bool { return !o.membershipRecord().MayCount(n) })
}

// excludedFromSync reports whether node is configured as a data node but not as a member of the
// sync set.
func (o *Options) excludedFromSync(node string) bool {
	p, configured := o.Peers.Find(node)
	return configured && !p.Witness && !slices.Contains(o.Sync.Members, node)
}

// awaitsFirstStandby reports whether all configured peers are witnesses. A k of 1 then applies once
// a data node has been added.
func (o *Options) awaitsFirstStandby() bool {
	data, witnesses := o.Peers.Roles()
	return o.Sync.K == 1 && len(data) == 0 && len(witnesses) > 0
}

// usesShrinkPolicy reports whether the sync set may shrink with the current standbys, ignoring the
// one named by without. With k = 1 that takes a single standby, because a second one keeps two
// copies through any single failure (R41). The result may change at any time and differ between
// nodes. That is safe because a node records a smaller sync set before using it (R6).
func (o *Options) usesShrinkPolicy(without string) bool {
	if o.Sync.Policy != settings.PolicyShrink {
		return false
	}
	standbys := slices.DeleteFunc(o.syncMembers(), func(n string) bool { return n == without || o.isNewStandby(n) })
	return o.Sync.K != 1 || len(standbys) <= 1
}

// isNewStandby reports whether node is still joining, or has never had a complete copy. A pair
// cannot rely on it yet. A join ends only after the node has entered the sync set, so the end of
// shrink does not leave a reduced set behind.
func (o *Options) isNewStandby(node string) bool {
	m := o.membershipRecord()
	return m != nil && (m.Joins(node) || m.Incarnations[node].Number == 0)
}

// MeshPeers returns the peers that this node connects to. Removed nodes are included, because they
// learn of their removal by being refused. Configured addresses are tried in addition to the
// roster's; otherwise a cluster could not be reconnected after all of its addresses changed.
func (o *Options) MeshPeers() (all []replicate.Peer) {
	present := append(o.OtherNodes(), o.Own)
	taken := func(addr string) bool {
		_, is := present.At(addr)
		return is
	}
	for _, p := range o.AllNodes().Without(o.Name) {
		to := replicate.Peer{Name: p.Name, Addr: p.Addr, More: p.More, LinkAddr: p.Heartbeat}
		switch own, configured := o.Peers.Find(p.Name); {
		case o.membershipRecord().IsOut(p.Name):
			if taken(p.Addr) {
				continue
			}
		case configured:
			to.Spare = slices.DeleteFunc(own.Addrs(), taken)
		}
		all = append(all, to)
	}
	return all
}

// SyncMeshPeers keeps the peers of mesh in sync with the membership record until ctx is done.
func (o *Options) SyncMeshPeers(ctx context.Context, mesh *replicate.Mesh) error {
	if m := o.membershipRecord(); m.Roster != nil && !o.Joined {
		if idle := o.Peers.Without(m.Roster.Names()...); len(idle) > 0 {
			o.Logger.Warn("ignoring configured peers that are not cluster members; add them with replctl node add", "nodes", idle.Names())
		}
	}
	for {
		changed := o.members.Changed()
		mesh.SetPeers(o.MeshPeers())
		select {
		case <-changed:
		case <-ctx.Done():
			return nil
		}
	}
}
