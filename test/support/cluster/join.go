package cluster

import (
	"cmp"
	"path/filepath"

	"repld/internal/operate/certs"
	"repld/test/support/cluster/harness"
)

// JoiningNode declares a new node without starting it. Its configuration has only its name,
// certificate and sockets, and the addresses of the existing nodes.
func (c *Cluster) JoiningNode(name string) *Node {
	n := c.declare(NodeSpec{Name: name})
	for _, o := range c.Others(name) {
		n.join = append(n.join, cmp.Or(o.Listen, o.Addr))
	}
	_, err := certs.Issue(certs.Request{Dir: c.TLSDir(), Node: name})
	n.must("certificate of", err)
	n.Repld, n.runner = Binary(c.t, "repld"), specProcess{n.Node, n}
	n.Socket = filepath.Join(n.Dir, "client.sock")
	_ = n.client.Close()
	n.client = n.dial()
	return n
}

// joinSettings returns the settings of a joining node. It uses the default client socket.
func (n *Node) joinSettings() harness.Settings {
	return harness.Settings{
		"join": n.join, "tls": n.tlsSettings(), "role": nil,
		"client.socket": nil, "client.forward_listen": nil, "sentinel": nil,
	}
}

// GroupSocket returns the client socket path that Cluster.Group expects for a group.
func (n *Node) GroupSocket(group string) string { return filepath.Join(n.c.Dir, n.Name+"."+group) }

// Group returns a view of the same processes for an additional group listed in Spec.ExtraConfig.
func (c *Cluster) Group(name string) *Cluster {
	g := &Cluster{Cluster: c.Cluster, Spec: c.Spec, t: c.t}
	for _, whole := range c.Nodes() {
		n := *whole
		n.c, n.Node = g, whole.ForGroup(name)
		n.Socket, n.Dir = n.GroupSocket(name), filepath.Join(n.Dir, "group-"+name)
		n.client = n.dial()
		c.t.Cleanup(func() { _ = n.client.Close() })
		g.nodes = append(g.nodes, &n)
	}
	return g
}
