package node

import (
	"context"
	"fmt"
	"net"
	"slices"
	"strconv"
	"testing"
	"time"

	"repld/internal/base/slots"
	"repld/internal/group"
	"repld/internal/reshard/protocol"
)

// reshardWait is client.forward_wait in the tests of a reshard.
const reshardWait = 3 * time.Second

// reshardPair is two running clusters on one simulated network. A directory needs real sockets, so
// each group is a cluster of its own that knows only its slots, and clients route by the plan.
//
// The groups of both sides are named g1, g2, …. The nodes of the first are old1a, old1b and old1c,
// or new1a and so on. Each node serves clients at NODE:6379.
type reshardPair struct {
	t        *testing.T
	old, new []*cluster
	lan      *lan
	plan     protocol.Plan
	tune     []func(name string, o *Options)
}

// startReshard starts an old and a new cluster with so many groups, and no reshard yet. 0 stands
// for one group without cluster mode.
func startReshard(t *testing.T, from, to int, tune ...func(name string, o *Options)) *reshardPair {
	t.Helper()
	p := &reshardPair{t: t, lan: newLAN(), tune: tune}
	p.old, p.plan.From = p.startSide("old", from)
	p.new, p.plan.To = p.startSide("new", to)
	p.settle()
	return p
}

// next starts a third cluster, and returns the pair that moves the new cluster there.
func (p *reshardPair) next(to int) *reshardPair {
	p.t.Helper()
	next := &reshardPair{t: p.t, lan: p.lan, tune: p.tune, old: p.new, plan: protocol.Plan{From: p.plan.To}}
	next.new, next.plan.To = next.startSide("next", to)
	next.settle()
	return next
}

func (p *reshardPair) startSide(name string, shards int) (groups []*cluster, side protocol.Cluster) {
	side = protocol.Cluster{Name: name, ClusterMode: shards > 0}
	for i, n := 0, max(shards, 1); i < n; i++ {
		owned := slots.Range{First: slots.Slot(i * slots.Count / n), Last: slots.Slot((i+1)*slots.Count/n - 1)}
		g := protocol.Group{Name: group.Default, Slots: []slots.Range{owned}}
		if side.ClusterMode {
			g.Name = "g" + strconv.Itoa(i+1)
		}
		for _, letter := range "abc" {
			node := fmt.Sprintf("%s%d%c", name, i+1, letter)
			g.Nodes = append(g.Nodes, protocol.Node{Name: node, Addr: clientAddr(node)})
		}
		groups, side.Groups = append(groups, p.startGroup(side, g)), append(side.Groups, g)
	}
	return groups, side
}

func (p *reshardPair) startGroup(side protocol.Cluster, g protocol.Group) *cluster {
	var names []string
	for _, n := range g.Nodes {
		names = append(names, n.Name)
	}
	c := newAutoClusterOn(p.t, p.lan, func(name string, o *Options) {
		o.Cluster, o.Group, o.AdvertisedAddr = side.Name, g.Name, clientAddr(name)
		o.StandbyReads, o.Forward, o.Client.ForwardWait = false, true, reshardWait
		o.DialClient = p.lan.dialer(name)
		if side.ClusterMode {
			o.Slots = slots.NewSet(g.Slots...)
			o.Dial = withoutGroupHeader(o.Dial)
		}
		for _, tune := range p.tune {
			tune(name, o)
		}
	}, names...)
	c.started = func(m *testNode) {
		l, err := p.lan.listen(clientAddr(m.o.Name))()
		requireNoError(p.t, err)
		go func() { _ = m.ServeClients(l, false) }() // until the node stops
	}
	c.start()
	return c
}

// withoutGroupHeader lets a named group reach peers that have no SharedPort, which needs a socket
// of the kernel.
func withoutGroupHeader(dial dialFunc) dialFunc {
	return func(ctx context.Context, addr string) (net.Conn, error) {
		c, err := dial(ctx, addr)
		if err != nil {
			return nil, err
		}
		return &headerlessConn{Conn: c}, nil
	}
}

// headerlessConn discards its first write, which is that of writeGroupHeader.
type headerlessConn struct {
	net.Conn
	discarded bool
}

// Write implements net.Conn.
func (c *headerlessConn) Write(b []byte) (int, error) {
	if !c.discarded {
		c.discarded = true
		return len(b), nil
	}
	return c.Conn.Write(b)
}

func clientAddr(node string) string { return node + ":6379" }

// settle waits until every group has an active that serves, and standbys that follow it.
func (p *reshardPair) settle() {
	p.t.Helper()
	for _, c := range p.groups() {
		active := c.active()
		c.waitSettled(active.o.Name)
		until(p.t, func() error {
			if _, nodes := active.describeCluster(); len(nodes) < len(c.nodes) {
				return fmt.Errorf("%s knows only %v", active.o.Name, nodes)
			}
			_, err := active.importSlots()
			return err
		})
	}
}

func (p *reshardPair) groups() []*cluster { return slices.Concat(p.old, p.new) }

// nodeNames returns the names of all nodes of both sides.
func (p *reshardPair) nodeNames() (names []string) {
	for _, c := range p.groups() {
		names = append(names, c.names...)
	}
	return names
}

// groupOf returns the group that has a node.
func (p *reshardPair) groupOf(node string) *cluster {
	groups := p.groups()
	return groups[slices.IndexFunc(groups, func(c *cluster) bool { return slices.Contains(c.names, node) })]
}

// node returns a node of either side, or nil if it does not run.
func (p *reshardPair) node(name string) *testNode { return p.groupOf(name).nodes[name] }

// owner returns the group of one side that has the slot of key.
func (p *reshardPair) owner(side []*cluster, key string) *cluster {
	planned := p.plan.To.Groups
	if side[0] == p.old[0] {
		planned = p.plan.From.Groups
	}
	return side[slices.IndexFunc(planned, func(g protocol.Group) bool {
		return slots.NewSet(g.Slots...).Contains(slots.Of([]byte(key)))
	})]
}

// active waits for an active, and returns the one with the highest epoch.
func (c *cluster) active() *testNode {
	c.t.Helper()
	best := c.nodes[c.waitElected(0)]
	for _, m := range c.nodes {
		if m.active() && m.epoch() > best.epoch() {
			best = m
		}
	}
	return best
}

// dial connects a client to the TCP port of a node. No partition separates the two.
func (p *reshardPair) dial(node string) *userClient {
	p.t.Helper()
	conn, err := p.lan.dialer("client")(p.t.Context(), clientAddr(node))
	requireNoError(p.t, err)
	p.t.Cleanup(func() { _ = conn.Close() })
	return newUserClient(p.t, conn)
}

// control sends a request to the coordinator, as replctl reshard does.
func (p *reshardPair) control(req protocol.ControlRequest) (protocol.Status, error) {
	ctx, cancel := context.WithTimeout(p.t.Context(), 3*waitTimeout)
	defer cancel()
	if req.Do == protocol.DoPlan || req.Do == protocol.DoStart {
		req.Plan = &p.plan
	}
	return protocol.Control.Run(ctx, p.new[0].active().api(), req, ignore)
}

func (p *reshardPair) mustControl(req protocol.ControlRequest) protocol.Status {
	p.t.Helper()
	st, err := p.control(req)
	if err != nil {
		p.t.Fatalf("%s: %v", req.Do, err)
	}
	return st
}

// copy starts the reshard, and waits until the new cluster has caught up.
func (p *reshardPair) copy() {
	p.t.Helper()
	p.mustControl(protocol.ControlRequest{Do: protocol.DoStart})
	until(p.t, func() error {
		st, err := p.control(protocol.ControlRequest{Do: protocol.DoStatus})
		if err == nil && !st.CaughtUp {
			time.Sleep(50 * time.Millisecond)
			return fmt.Errorf("the copy has not caught up: %+v", st)
		}
		return err
	})
}
