package config

import (
	"cmp"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"syscall"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/internal/base/datadir"
	"repld/internal/base/durable"
	"repld/internal/base/slots"
)

// SlotSet returns the group's hash slots, or nil if cluster mode is off.
func (c *Config) SlotSet() *slots.Set {
	set, _ := slots.Parse(c.Slots) // Load reports the error
	return set
}

// Sharded reports whether the group divides the hash slots with other groups.
func (c *Config) Sharded() bool { return c.Slots != "" && c.SlotSpace != "" }

// RemovedDir returns the directory that receives the data of a sharded group when it leaves this
// node. Even when empty, it records that the group's nodes and witnesses no longer apply.
func (c *Config) RemovedDir() string { return c.besideData(filepath.Join(datadir.Removed, c.Group)) }

// PeerAddr returns the address at which the other nodes reach this one.
func (c *Config) PeerAddr() string { return cmp.Or(c.Self().Addr, c.Announce, c.Listen) }

// placeGroup reduces the peers of a sharded group to its first members. If this node is not one of
// them, or the group has moved since, the peers come from an invitation instead.
func (c *Config) placeGroup(e groupEntry, process *Config, p *problems) {
	c.checkMemberLists(e, process, p)
	if !c.Sharded() {
		return
	}
	first := slices.Concat(e.Nodes, e.Witnesses)
	c.GroupSize, c.firstNodes, c.firstWitnesses = len(first), e.Nodes, e.Witnesses
	c.Peers = slices.DeleteFunc(c.Peers, func(x Peer) bool { return !slices.Contains(first, x.Name) })
	moved := c.exists(c.InvitationPath(), p) || (c.exists(c.RemovedDir(), p) && !c.exists(c.Data, p))
	if hasPeer(c.Peers, c.Node) && !moved {
		return
	}
	c.Listen = cmp.Or(c.Listen, process.Self().Addr)
	c.clientHost = process.Self().Client
	for _, x := range process.DataNodes() {
		c.Join = append(slices.Clip(c.Join), x.Addr)
	}
	c.resetToDefaults([]string{"peers", "sync.members"})
	if process.Role != RoleWitness {
		c.resetToDefaults([]string{"role"})
	}
}

// exists reports whether a path in the data directory exists. A user who cannot enter that
// directory may still check the configuration, and could not start the node.
func (c *Config) exists(path string, p *problems) bool {
	found, err := durable.Exists(vfs.Default, path)
	if err != nil && !errors.Is(err, os.ErrPermission) && !errors.Is(err, syscall.ENOTDIR) {
		c.reportError(p, "data", "%v", err)
	}
	return found
}

func (c *Config) checkMemberLists(e groupEntry, process *Config, p *problems) {
	report := func(key, format string, args ...any) {
		p.add(key, e.file.sourceOf(cmp.Or(e.file.nodes[key], e.file.nodes["name"])), format, args...)
	}
	switch {
	case !c.Sharded():
		if e.file.nodes["witnesses"] != nil {
			report("witnesses", "needs slots and slot_space; in other groups, all peers that are not in nodes are witnesses")
		}
		return
	case e.Name == DefaultGroup:
		report("name", "a group that shares the slots with others cannot be named %s", DefaultGroup)
	case e.file.nodes["data"] != nil:
		report("data", "cannot be set for group %s, whose directory is created and removed when it moves", e.Name)
	case len(e.Nodes) < 2:
		report("nodes", "has to list at least two data nodes of group %s", e.Name)
	}
	seen := map[string]bool{}
	for _, name := range slices.Concat(e.Nodes, e.Witnesses) {
		if seen[name] {
			report("nodes", "%s is listed twice in group %s", name, e.Name)
		} else if slices.Contains(e.Witnesses, name) && len(process.Join) == 0 && !hasPeer(process.Peers, name) {
			report("witnesses", "%q is not among the peers", name)
		}
		seen[name] = true
	}
}

// checkSlots validates the slots of one group.
func (c *Config) checkSlots(p *problems) {
	if c.Slots == "" {
		if c.Client.Announce != "" && len(c.Peers)+len(c.Join) > 0 { // a single node has none
			c.reportError(p, "client.announce", "needs slots; without cluster mode, set client: host:port in this node's entry of peers")
		}
		return
	}
	switch set, err := slots.Parse(c.Slots); {
	case err != nil:
		c.reportError(p, "slots", "%v", err)
	case c.SlotSpace == "" && set.Len() < slots.Count:
		c.reportError(p, "slots", "leaves %s without an owner: use 0-16383, or divide the slots among groups and set slot_space", slots.All().Without(set))
	case c.Role != RoleWitness && (c.Client.TCP == "" || !c.HasToJoin() && c.ClientAddr() == ""):
		c.reportError(p, "slots", "needs an address that clients can be sent to: set client.tcp, and client: host:port in this node's entry of peers if client.tcp names no host")
	}
}

// checkSlotSpace requires that the groups of the process own every slot exactly once.
func (c *Config) checkSlotSpace(p *problems) {
	if c.SlotSpace == "" {
		return
	}
	sharded := slices.DeleteFunc(slices.Clone(c.Groups), func(g *Config) bool { return g.Slots == "" })
	switch {
	case len(sharded) < 2:
		c.reportError(p, "slot_space", "needs at least two groups with slots; for one group, set only slots: 0-16383")
		return
	case len(c.Peers) == 0 && (len(c.Join) == 0 || c.sources["listen"].kind == "default" || isWildcardAddr(c.PeerAddr())):
		c.reportError(p, "slot_space", "needs peers, or join and listen; if listen names no host, also set announce")
	case len(c.Peers) > 0 && !hasPeer(c.Peers, c.Node):
		c.reportError(p, "peers", "this node, %s, is missing: list it, or use join and listen", c.Node)
	}
	unowned := slots.All()
	for i, g := range sharded {
		set := g.SlotSet()
		if set == nil {
			return // reported by checkSlots
		}
		for _, other := range sharded[:i] {
			if both := set.Intersect(other.SlotSet()); both.Len() > 0 {
				g.reportError(p, "slots", "groups %s and %s both have slots %s", other.Group, g.Group, both)
			}
		}
		unowned = unowned.Without(set)
	}
	if unowned.Len() > 0 {
		c.reportError(p, "slot_space", "no group has slots %s: every node has to list all groups", unowned)
	}
}
