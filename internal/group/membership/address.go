package membership

import (
	"context"
	"net"
	"slices"
	"strconv"
	"strings"
	"time"

	"repld/failover"
	"repld/internal/operate/admin"
)

// dialCheckTimeout limits the test connection to each new address of a node.
const reachWithin = 2 * time.Second

// SetAddress changes the addresses at which the other nodes reach a node. When it returns, every
// future active will know them.
func (c *Changes) SetAddress(ctx context.Context, req admin.AddressRequest, emit func(admin.Event)) (r admin.AddressResult, err error) {
	m, all := c.settled(ctx), c.Named()
	was, known := all.Without(m.Left...).Find(req.Node)
	if !known {
		return r, admin.Usage("node %q is not a member of this cluster; see replctl node list", req.Node)
	}
	p, err := placed(failover.Peer{Name: was.Name, Witness: was.Witness}, req.Addrs)
	if err != nil {
		return r, err
	}
	r = admin.AddressResult{Node: p.Name, Plan: req.Plan, Was: was.Addrs(), Addrs: p.Addrs()}
	no := c.object(m, "")
	addressTaken(&no, all.Without(m.Left...).Without(p.Name), p)
	switch {
	case slices.Equal(r.Was, r.Addrs):
		r.Already, p = true, was // Write it anyway, because the address may be only in this node's configuration file.
	case p.Name == c.Node:
		no.add("%s is the active; run replctl switchover first", p.Name)
	case c.answers(p.Name):
		for _, at := range c.Mesh.ReachAt(ctx, p.Name, p.Addrs(), reachWithin) {
			if at.Err != nil {
				no.add("%s is running but does not answer at %s (%v); stop it first, or make it listen on that address", p.Name, at.Addr, at.Err)
			}
		}
	}
	next, err := m.Enroll(all, p, "")
	if err != nil {
		no.add("%v", err)
	}
	switch r.Allowed, r.Reasons = len(no) == 0, no; {
	case req.Plan:
		return r, nil
	case !r.Allowed:
		return r, refused(no)
	}
	if err := c.write(m, next); err != nil {
		return r, err
	}
	err = c.watch(ctx, p.Name, emit, func(now *failover.Members) (done, on bool) {
		on = now.Epoch == next.Epoch
		return on && now.Unspread(c.Spread()) == "", on
	})
	if err != nil {
		return r, err
	}
	return r, c.barrier(ctx, "node "+p.Name+" has another address")
}

// withAddrs validates the addresses given by an operator and returns p with them.
func placed(p failover.Peer, addrs []string) (failover.Peer, error) {
	if len(addrs) == 0 {
		return p, admin.Usage("the address of %s is required; use --addr HOST:PORT", p.Name)
	}
	for i, addr := range addrs {
		host, port, _ := net.SplitHostPort(addr) // on error, both are empty
		n, err := strconv.ParseUint(port, 10, 16)
		if err != nil || n == 0 || host == "" || net.ParseIP(host).IsUnspecified() || strings.ContainsFunc(host, func(r rune) bool { return r <= ' ' }) {
			return p, admin.Usage("%q is not a HOST:PORT address that other machines can connect to", addr)
		}
		if slices.Contains(addrs[:i], addr) {
			return p, admin.Usage("%s is given twice", addr)
		}
	}
	p.Addr, p.More = addrs[0], addrs[1:]
	return p, nil
}

func addressTaken(no *objections, others failover.Roster, p failover.Peer) {
	for _, addr := range p.Addrs() {
		if other, taken := others.At(addr); taken {
			no.add("%s is the address of %s", addr, other.Name)
		}
	}
}
