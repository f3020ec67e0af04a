package sealing

import (
	"context"
	"net/http"
	"slices"
	"sync/atomic"

	"repld/failover"
	"repld/internal/operate/admin"
	"repld/internal/restore/copies"
	"repld/internal/sharding"
)

// Network reaches the other machines. [sharding.Network] implements it.
type Network interface {
	Self() sharding.Endpoint
	Transport(to sharding.Endpoint) http.RoundTripper
}

// Peers knows the machines that may run a group. It is the [sharding.Directory] for a shard, which
// documents the methods, and a [MemberPeers] otherwise.
type Peers interface {
	Network
	AwaitCallers(ctx context.Context) error
	Machines(group string, named []admin.GroupMember) []sharding.Machine
	LastMembers(group string) []admin.GroupMember
	CheckCoordinator(group, node string) error

	SetSealed(group string, sealed bool)
	Replaced(group string) []string
	MarkReplaced(group string, histories ...string) error
}

// MemberPeers implements [Peers] by the membership record on the disk.
type MemberPeers struct {
	Network
	Dirs       copies.Dirs
	Configured failover.Roster // including this node
	// OnSealed is called before a seal closes the group, and may be called again.
	OnSealed func()

	replaced atomic.Pointer[[]string]
}

func rosterOf(m *failover.Members, configured failover.Roster) failover.Roster {
	if m.Roster != nil {
		return m.Roster
	}
	return configured
}

// record returns the membership record. Without one, the configuration applies.
func (p *MemberPeers) record() *failover.Members {
	m, err := p.Dirs.Members(p.Dirs.Data)
	if err != nil {
		return new(failover.Members)
	}
	return m
}

// AwaitCallers implements [Peers].
func (*MemberPeers) AwaitCallers(context.Context) error { return nil }

// Machines implements [Peers]. It lists each recorded and configured address of a member.
func (p *MemberPeers) Machines(_ string, named []admin.GroupMember) (all []sharding.Machine) {
	m := p.record()
	for _, peer := range rosterOf(m, p.Configured).Without(m.Left...) {
		configured, _ := p.Configured.Find(peer.Name)
		for _, addr := range append(peer.Addrs(), configured.Addr) {
			all = append(all, sharding.Machine{
				Endpoint: sharding.Endpoint{Node: peer.Name, Addr: addr}, Witness: peer.Witness,
				Trusted: slices.Contains(m.KnownData(p.Configured), peer.Name),
			})
		}
	}
	for _, n := range named {
		at := sharding.Endpoint{Node: n.Node, Addr: n.Addr}
		all = append(all, sharding.Machine{Endpoint: at, Witness: n.Witness})
	}
	return slices.DeleteFunc(all, func(m sharding.Machine) bool {
		return m.Node == p.Self().Node || m.Addr == ""
	})
}

// LastMembers implements [Peers].
func (p *MemberPeers) LastMembers(string) (all []admin.GroupMember) {
	m := p.record()
	for _, peer := range rosterOf(m, p.Configured).Without(m.Left...) {
		all = append(all, admin.GroupMember{Node: peer.Name, Addr: peer.Addr, Witness: peer.Witness})
	}
	return all
}

// CheckCoordinator implements [Peers].
func (p *MemberPeers) CheckCoordinator(_, node string) error {
	if !slices.Contains(p.record().KnownData(p.Configured), node) {
		return admin.RefusedErrorf("it does not know %s as a data node: restore on another one", node)
	}
	return nil
}

// SetSealed implements [Peers].
func (p *MemberPeers) SetSealed(_ string, sealed bool) {
	if sealed {
		p.OnSealed()
	}
}

// Replaced implements [Peers].
func (p *MemberPeers) Replaced(string) []string { return admin.ValueOrZero(p.replaced.Load()) }

// MarkReplaced implements [Peers]. Only the ledger calls it, each time with all its histories.
func (p *MemberPeers) MarkReplaced(_ string, histories ...string) error {
	p.replaced.Store(&histories)
	return nil
}
