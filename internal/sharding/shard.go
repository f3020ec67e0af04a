package sharding

import (
	"cmp"
	"slices"

	"repld/internal/base/slots"
	"repld/internal/group"
	"repld/internal/operate/admin"
)

// shard returns the group of r as the clients of this node see it (R25). The caller holds d.mu.
func (d *Directory) shard(r report, owned *slots.Set, down bool) slots.Shard {
	s := slots.Shard{Group: r.Group, Slots: owned, Epoch: uint64(r.Epoch), Down: down}
	// Such a group answers a command, if need be after a failover.
	available := !down && (r.hasActive() || r.hasQuorum())
	for _, m := range r.Members {
		host, port := group.HostPort(m.Client)
		joins := m.Stage == admin.StageJoining
		if port == 0 || m.Node != r.Active && (m.Lagged || m.Stage != admin.StageMember && !(joins && m.Online)) {
			continue
		}
		n := slots.Node{Name: m.Node, ID: slots.NodeID(d.o.Cluster, r.Group, m.Node), Host: host, Port: port, Health: slots.Online}
		if !m.Online {
			n.Health = slots.Failed
		} else if m.Loading || joins || !m.StandbyReads && (!available || m.Node != r.Active && !d.forwardsReadsLocked(r.Group, m.Node)) {
			n.Health = slots.Loading
		}
		s.Replicas = append(s.Replicas, n)
	}
	candidates := slices.Clone(s.Replicas)
	if !r.hasActive() && !r.hasQuorum() {
		// The others may have a new active, which a node that is cut off must not hide.
		candidates = slices.DeleteFunc(candidates, func(n slots.Node) bool { return n.Name == r.from.Node || n.Name == d.o.Self.Node })
	}
	if len(candidates) == 0 {
		return s
	}
	master := slices.MaxFunc(candidates, func(a, b slots.Node) int {
		return cmp.Or(
			compareBool(available && a.Health != slots.Failed, available && b.Health != slots.Failed),
			compareBool(a.Name == r.Active, b.Name == r.Active), compareBool(a.Health == slots.Online, b.Health == slots.Online))
	})
	s.Master, s.Replicas = &master, slices.DeleteFunc(s.Replicas, func(n slots.Node) bool { return n == master })
	if !available {
		master.Health = slots.Failed
	} else if master.Health == slots.Loading {
		master.Health = slots.Online // it holds commands and redirects them
	}
	return s
}

// forwardsReadsLocked reports whether a standby can have the active answer reads after READONLY.
func (d *Directory) forwardsReadsLocked(group, node string) bool {
	if node == d.o.Self.Node {
		return !d.mu.local[group].cutOff
	}
	return !d.runsOldReleaseLocked(node)
}

// offsets returns the latest applied LSNs of a group, from the node that has its best report.
func (d *Directory) offsets(group string) map[string]uint64 {
	d.mu.Lock()
	defer d.mu.Unlock()
	if from := d.mu.best[group].from; from != d.o.Self {
		return d.mu.polled[from].Groups[group].Applied
	}
	return d.mu.local[group].Applied
}
