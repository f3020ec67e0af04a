package group

import (
	"cmp"
	"context"
	"slices"

	"repld/failover"
	"repld/internal/group/election"
	"repld/replicate"
)

// Peer is another node of the cluster.
type Peer = failover.Peer

// Know has the peers follow the record of members from now on.
func (o *Options) Know(m *election.Members) { o.members = m }

// record is the record of members, nil before Know.
func (o *Options) record() *failover.Members {
	if o.members == nil {
		return nil
	}
	return o.members.Get()
}

// Named are all nodes, this one too and those that have left: they may come back.
func (o *Options) Named() failover.Roster {
	if m := o.record(); m != nil && m.Roster != nil {
		return m.Roster
	}
	return o.Configured()
}

// Configured are the nodes of the configuration.
func (o *Options) Configured() failover.Roster { return append(slices.Clone(o.Peers), o.Own) }

// Others are the other nodes that were not removed from the cluster.
func (o *Options) Others() failover.Roster { return slices.AppendSeq(failover.Roster{}, o.others) }

func (o *Options) others(yield func(Peer) bool) {
	m, named := o.record(), o.Peers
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
	for p := range o.others {
		names = append(names, p.Name)
	}
	return names
}

// DataPeers lists the other nodes that are known to hold data.
func (o *Options) DataPeers() []string {
	return slices.DeleteFunc(o.record().KnownData(o.Configured()), func(n string) bool { return n == o.Name })
}

// IsWitness reports whether a node is one.
func (o *Options) IsWitness(node string) bool {
	p, _ := o.Named().Find(node)
	return p.Witness
}

// ClientAddr returns where clients reach another node, "" if it is not configured.
func (o *Options) ClientAddr(node string) string {
	own, _ := o.Peers.Find(node)
	p, _ := o.Others().Find(node)
	return cmp.Or(own.Client, p.Client)
}

// syncMembers are the members of the sync set while this node is active: those that are configured, and data nodes that were added since. The active itself never counts.
func (o *Options) syncMembers() []string {
	return slices.DeleteFunc(o.copies(), o.leftOut)
}

// copies are the other nodes on whose copy a write may count.
func (o *Options) copies() []string {
	return slices.DeleteFunc(o.DataPeers(), func(n string) bool { return !o.record().MayCount(n) })
}

// leftOut reports whether a node is configured with data, and not as a member of the sync set.
func (o *Options) leftOut(node string) bool {
	p, configured := o.Peers.Find(node)
	return configured && !p.Witness && !slices.Contains(o.Sync.Members, node)
}

// shrinks reports whether the policy is shrink, with the standbys of today but one that may be named. It may change at any time, and differ between nodes: whoever shrinks records it first (R6).
func (o *Options) shrinks(without string) bool {
	standbys := slices.DeleteFunc(o.copies(), func(n string) bool { return n == without })
	return o.Sync.Policy == PolicyShrink || o.Sync.Policy == PolicyAuto && len(standbys) <= 1
}

// MeshPeers are those with whom this node connects. One that has left learns of it by being refused. Addresses of the configuration are tried beside those of the roster: a cluster whose machines all
// have new ones could not be told otherwise.
func (o *Options) MeshPeers() (all []replicate.Peer) {
	present := append(o.Others(), o.Own)
	taken := func(addr string) bool {
		_, is := present.At(addr)
		return is
	}
	for _, p := range o.Named().Without(o.Name) {
		to := replicate.Peer{Name: p.Name, Addr: p.Addr, More: p.More, LinkAddr: p.Heartbeat}
		switch own, configured := o.Peers.Find(p.Name); {
		case o.record().IsOut(p.Name):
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

// FollowRoster has mesh connect with the nodes that the record of members names, until ctx ends.
func (o *Options) FollowRoster(ctx context.Context, mesh *replicate.Mesh) error {
	if m := o.record(); m.Roster != nil && !o.Joined {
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
