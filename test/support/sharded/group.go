package sharded

import (
	"context"
	"fmt"
	"slices"

	"repld/internal/base/slots"
	"repld/internal/operate/admin"
	"repld/test/support/cluster"
	"repld/test/support/cluster/harness"
)

// Group is one shard.
type Group struct {
	harness.Group

	c     *Cluster
	slots *slots.Set
}

// Key returns a key of this group that starts with prefix. It can also serve as a hash tag.
func (g *Group) Key(prefix string) string {
	for i := 0; ; i++ {
		if key := fmt.Sprintf("%s-%d", prefix, i); g.slots.Contains(slots.Of([]byte(key))) {
			return key
		}
	}
}

// Addr returns the address at which a node serves the group's clients while it is a member.
func (g *Group) Addr(n *Node) string { return fmt.Sprintf("%s:%d", n.Host, g.Port) }

// Seeds returns the group's address on every node, including those that are not members.
func (g *Group) Seeds() (addrs []string) {
	for _, n := range g.c.Nodes {
		addrs = append(addrs, g.Addr(n))
	}
	return addrs
}

// Active waits until the group has an active, and returns it.
func (g *Group) Active() (active *Node) {
	g.c.t.Helper()
	g.c.until(func(ctx context.Context) error {
		status, err := g.c.Contact(g.Group).Admin().Status(ctx, false)
		if err != nil {
			return err
		}
		i := slices.IndexFunc(g.c.Nodes, func(n *Node) bool { return n.Name == status.Active })
		if i < 0 {
			return fmt.Errorf("group %s has no active: %v", g.Name, status.Alarms)
		}
		active = g.c.Nodes[i]
		return nil
	})
	return active
}

// Members returns the nodes that are in the group, including those that are joining or leaving.
func (g *Group) Members() (members []*Node) {
	g.c.t.Helper()
	if len(g.c.Groups) == 1 { // there is no placement, and no move
		return slices.Clone(g.c.Nodes)
	}
	var p admin.Placement
	g.c.until(func(ctx context.Context) (err error) {
		p, err = g.c.RunningNode().Node.Node.Admin().Placement(ctx)
		return err
	})
	placed, _ := p.FindGroup(g.Name)
	for _, n := range g.c.Nodes {
		if m, ok := placed.FindMember(n.Name); ok && m.Stage != admin.StageLeft {
			members = append(members, n)
		}
	}
	return members
}

// Switchover makes a member the active, unless it is already.
func (g *Group) Switchover(to *Node) {
	g.c.t.Helper()
	g.c.until(func(context.Context) (err error) { // refused until the member has caught up
		if g.Active() != to {
			_, err = to.Replctl("switchover", to.Name, "--group", g.Name)
		}
		return err
	})
}

// StartMove starts replctl group move on the node via, and waits until the target is joining. The
// channel receives the command's result.
func (g *Group) StartMove(from, to, via *Node) <-chan error {
	g.c.t.Helper()
	result := make(chan error, 1)
	go func() {
		_, err := via.Replctl("group", "move", g.Name, "--from", from.Name, "--to", to.Name)
		result <- err
	}()
	g.c.until(func(context.Context) error {
		if len(result) == 0 && !slices.Contains(g.Members(), to) {
			return fmt.Errorf("node %s is not joining group %s", to.Name, g.Name)
		}
		return nil
	})
	return result
}

// Move runs or completes a move, and checks the resulting membership.
func (g *Group) Move(from, to *Node) {
	g.c.t.Helper()
	members := g.Members() // a machine that belongs to no group has no right to move one
	stays := slices.IndexFunc(members, func(n *Node) bool { return n != from && n.Alive() })
	cluster.Must(g.c.t, <-g.StartMove(from, to, members[stays]))
	if members = g.Members(); slices.Contains(members, from) || !slices.Contains(members, to) {
		g.c.t.Fatalf("replctl succeeded, but %s has not moved from %s to %s", g.Name, from.Name, to.Name)
	}
}
