package config

import (
	"fmt"
	"path/filepath"
	"slices"

	"repld/internal/operate/settings"
)

func (c *Config) besideData(name string) string { return filepath.Join(filepath.Dir(c.Data), name) }

// FirstMembers returns the configured members of a sharded group, as NAME or NAME:witness.
func (c *Config) FirstMembers() []string {
	names := slices.Clone(c.firstNodes)
	for _, name := range c.firstWitnesses {
		names = append(names, name+":witness")
	}
	return names
}

// RestoredSettings returns the settings that the sharded group g of this process has with the given
// members. A node that has joined its cluster takes those that it lacks from one of its groups.
func (c *Config) RestoredSettings(g *Config, members []Peer) (*Config, error) {
	restored := *g
	switch i := slices.IndexFunc(c.Groups, func(other *Config) bool { return other.Sharded() && !other.HasToJoin() }); {
	case !g.HasToJoin():
	case len(c.Peers) > 0:
		restored.Peers = members
		restored.deriveDefaults()
	case i >= 0:
		restored = *c.Groups[i]
		restored.Failover.Preferred = g.firstNodes[0]
	default:
		return nil, fmt.Errorf("node %s is a member of no group and has no peers, so it lacks the cluster's settings; "+
			"restore %s on another data node, and then move it", c.Node, g.Group)
	}
	return &restored, nil
}

// PeerAddrs returns the addresses that this process and its group g have configured, by node.
func (c *Config) PeerAddrs(g *Config) map[string]string {
	addrs := map[string]string{g.Node: c.PeerAddr()}
	for _, p := range slices.Concat(c.Peers, g.Peers) {
		addrs[p.Name] = p.Addr
	}
	return addrs
}

// PeerAt returns a peer with the further addresses that are configured beside addr.
func (c *Config) PeerAt(name, addr string) Peer {
	for _, p := range c.Peers {
		if p.Name == name && p.Addr == addr {
			return Peer{Name: name, Addr: addr, More: p.More, Heartbeat: p.Heartbeat}
		}
	}
	return Peer{Name: name, Addr: addr}
}

// RestoringNode returns the node that restores the group g of this process when the whole cluster
// is restored: its first configured data node, preferably a hot one. It returns "" on a node that
// has joined later.
func (c *Config) RestoringNode(g *Config) string {
	switch {
	case g.Sharded():
		return g.firstNodes[0]
	case len(c.Join) > 0:
		return ""
	case len(g.Peers) == 0:
		return c.Node
	}
	data := g.DataNodes()
	hot := slices.IndexFunc(data, func(p Peer) bool { return p.Mode != settings.ModeLagged })
	return data[max(hot, 0)].Name
}
