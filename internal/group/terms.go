package group

import (
	"context"
	"crypto/rand"
	"fmt"
	"slices"

	"repld/failover"
	"repld/internal/group/peers"
	"repld/wal"
)

// beginTerms writes the terms on which this node serves in an epoch that it won, from its own configuration, and has the lease ask those who might elect another active by the terms before. The first
// active names the cluster. If it begins with nothing beside nodes that are silent, a person said that the cluster is new: then the name is final at once, and whoever of an older cluster
// comes back later is not taken for a standby of this one.
func (g *Group) beginTerms(epoch wal.Epoch, blank bool) error {
	f := g.o.Failover
	final := blank && slices.ContainsFunc(g.o.DataPeers(), func(p string) bool { return !peers.Connected(g.Peers.Mesh, p) })
	err := g.Members.Change(func(now *failover.Members) *failover.Members {
		if now.Cluster.ID == "" {
			named := *now
			named.Cluster = failover.ClusterID{ID: rand.Text(), Drawn: epoch, Final: final}
			now = &named
		}
		return now.Begin(epoch, g.o.Name, append(g.o.PeerNames(), g.o.Name), f.Mode == FailoverAutomatic && len(g.o.Peers) > 0, f.Lease)
	})
	if err == nil {
		g.Lease.Ask(g.Members.Get().Asked(g.o.Name))
		g.termsKnown(g.Maintenance.Get().On)
	}
	return err
}

// alarmFormer is raised while former voters are asked in vain.
const alarmFormer = "former-voters"

// tellFormer says for whom this active waits.
func (g *Group) tellFormer() {
	if m := g.Members.Get(); g.Active() && m.Holder == g.o.Name && len(m.Former) > 0 && !g.Lease.Live() {
		g.Alarms.Raise(alarmFormer, fmt.Sprintf("this node serves nobody before a majority of the former voters %v knows its terms, for those might elect another active: start them; if they are gone for good, replctl pause, and resume once it serves", m.Former[0]))
		return
	}
	g.Alarms.Clear(alarmFormer)
}

// clusterNamed makes the name of the cluster final once the newest heartbeat of every other node has it: no other name can be drawn then.
func (g *Group) clusterNamed() {
	id, have := g.Members.Get().Cluster, 0
	if id.Final || id.ID == "" || !g.Active() {
		return
	}
	g.Voter.Beats(func(b failover.Beat) {
		if b.Members != nil && b.Members.Cluster.ID == id.ID {
			have++
		}
	})
	if have < len(g.o.Others()) {
		return
	}
	id.Final = true
	_ = g.Members.Change(func(now *failover.Members) *failover.Members { return now.Merge(&failover.Members{Cluster: id}) }) // told to fail
}

// termsKnown is called when a majority of everybody who is asked supports this node, or a person says that nobody else serves: former electorates need not be asked any more.
func (g *Group) termsKnown(yes bool) {
	now := g.Members.Get()
	if !yes || len(now.Former) == 0 || now.Holder != g.o.Name || now.Epoch != g.Fence.Epoch() {
		return
	}
	if !g.Maintenance.Get().On && (now.Parts() || now.Unspread(g.membership.Spread()) != "") {
		return // the lease may still rest on words that were given before these terms were written
	}
	err := g.Members.Change(func(m *failover.Members) *failover.Members {
		if m.Epoch != now.Epoch || m.Change != now.Change {
			return m
		}
		return m.Known()
	})
	if err == nil {
		g.Lease.Ask(nil)
	}
}

// strangers looks after the peers that are not who they say. A standby that is refused as the copy of another node does not know what that one acked in its name: it does not count before it has
// followed an active again (R11).
func (g *Group) strangers(ctx context.Context) error {
	return g.Members.Strangers(ctx, g.Peers.Mesh, g.Alarms, func() {
		if g.Runner.Role() != failover.RoleStandby || !g.Fence.Voter() || g.Receiver.Status().Running {
			return
		}
		if err := g.SetVoter(false); err != nil {
			g.node.Fail(fmt.Errorf("epoch file: %w", err))
		}
	}, g.tellFormer)
}
