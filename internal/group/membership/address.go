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
const dialCheckTimeout = 2 * time.Second

// shrinkWait is twice the default of sync.shrink_after.
const shrinkWait = 10 * time.Second

// SetAddress changes the addresses at which the other nodes reach a node. When it returns, every
// future active will know them.
func (c *Manager) SetAddress(ctx context.Context, req admin.SetAddressRequest, emit func(admin.Event)) (r admin.SetAddressResult, err error) {
	c.awaitShrink(ctx, req.Node, emit)
	m, all := c.awaitSettled(ctx), c.AllNodes()
	was, known := all.Without(m.Left...).Find(req.Node)
	if !known {
		return r, admin.UsageErrorf("node %q is not a member of this cluster; see replctl node list", req.Node)
	}
	p, err := withAddrs(failover.Peer{Name: was.Name, Witness: was.Witness}, req.Addrs)
	if err != nil {
		return r, err
	}
	r = admin.SetAddressResult{Node: p.Name, Plan: req.Plan, Previous: was.Addrs(), Addrs: p.Addrs()}
	reasons := c.checkPreconditions(m, "")
	checkAddressFree(&reasons, all.Without(m.Left...).Without(p.Name), p)
	switch {
	case slices.Equal(r.Previous, r.Addrs):
		// Write it anyway, because the address may be only in this node's configuration file.
		r.Already, p = true, was
	case p.Name == c.Node:
		reasons.add("%s is the active; run replctl switchover first", p.Name)
	case c.reachable(p.Name):
		for _, at := range c.Mesh.ReachAt(ctx, p.Name, p.Addrs(), dialCheckTimeout) {
			if at.Err != nil {
				reasons.add("%s is running but does not answer at %s (%v); stop it first, or make it listen on that address", p.Name, at.Addr, at.Err)
			}
		}
	}
	next, err := m.Enroll(all, p, "")
	if err != nil {
		reasons.add("%v", err)
	}
	switch r.Allowed, r.Reasons = len(reasons) == 0, reasons; {
	case req.Plan:
		return r, nil
	case !r.Allowed:
		return r, refusalError(reasons)
	}
	if err := c.compareAndSwapRecord(m, next); err != nil {
		return r, err
	}
	err = c.watchProgress(ctx, p.Name, emit, func(now *failover.Members) (done, on bool) {
		on = now.Epoch == next.Epoch
		return on && now.Unspread(c.Propagation()) == "", on
	})
	if err != nil {
		return r, err
	}
	return r, c.rewriteToken(ctx, "node "+p.Name+" has another address")
}

// awaitShrink waits until the sync set does without a node that has just stopped for its move.
func (c *Manager) awaitShrink(ctx context.Context, node string, emit func(admin.Event)) {
	if !c.Shrinks("") {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, shrinkWait)
	defer cancel()
	_ = c.watchProgress(ctx, node, emit, func(m *failover.Members) (done, on bool) {
		return m.Unspread(c.Propagation()) == "", true
	}) // on timeout, checkPreconditions reports the cause
}

// withAddrs validates the addresses given by an operator and returns p with them.
func withAddrs(p failover.Peer, addrs []string) (failover.Peer, error) {
	if len(addrs) == 0 {
		return p, admin.UsageErrorf("the address of %s is required; use --addr HOST:PORT", p.Name)
	}
	for i, addr := range addrs {
		host, port, _ := net.SplitHostPort(addr) // on error, both are empty
		n, err := strconv.ParseUint(port, 10, 16)
		if err != nil || n == 0 || host == "" || net.ParseIP(host).IsUnspecified() || strings.ContainsFunc(host, func(r rune) bool { return r <= ' ' }) {
			return p, admin.UsageErrorf("%q is not a HOST:PORT address that other machines can connect to", addr)
		}
		if slices.Contains(addrs[:i], addr) {
			return p, admin.UsageErrorf("%s is given twice", addr)
		}
	}
	p.Addr, p.More = addrs[0], addrs[1:]
	return p, nil
}

func checkAddressFree(reasons *refusalReasons, others failover.Roster, p failover.Peer) {
	for _, addr := range p.Addrs() {
		if other, taken := others.At(addr); taken {
			reasons.add("%s is the address of %s", addr, other.Name)
		}
	}
}
