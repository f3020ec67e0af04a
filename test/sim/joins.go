package sim

import (
	"context"
	"math/rand/v2"
	"slices"
	"time"

	"repld/internal/operate/admin"
)

// DrawJoins generates a short run in which a node that no configuration lists is added or replaces
// another, while nodes are killed and isolated.
func DrawJoins(seed uint64) Config {
	r := rand.New(rand.NewPCG(seed, 0x101))
	c := Draw(seed)
	c.Witness, c.Shared, c.Raft, c.Auto, c.MaxLoss, c.Hook = r.IntN(2) == 0, true, r.IntN(3) > 0, r.IntN(4) > 0, false, false
	c.Nodes, c.LateNodes, c.K, c.Shrink, c.Lagged, c.Skews = 4, 1, 1, c.Witness || r.IntN(2) == 0, -1, nil
	if c.Witness {
		c.Nodes = 3
	}
	c.Heartbeat, c.Length, c.WriteInterval = 400*time.Millisecond, 15*time.Second, 3*c.WriteInterval
	c.Events = []Event{{At: 6 * time.Second, Kind: Join, Node: c.Nodes - 1, Peer: r.IntN(c.Nodes - 1), Arg: r.IntN(2)}}
	return c.withFaults(r)
}

// DrawGrowth generates a short run in which three nodes grow to four or five through configuration
// changes alone. New nodes start and old nodes get the longer peer list, in any order. Meanwhile
// the nodes count different majorities (R16), and are killed and isolated.
func DrawGrowth(seed uint64) Config {
	r := rand.New(rand.NewPCG(seed, 0x6707))
	c := Draw(seed)
	c.Witness, c.Shared, c.Raft, c.Auto, c.MaxLoss, c.Hook = false, true, r.IntN(2) == 0, r.IntN(4) > 0, false, false
	c.LateNodes = 1 + r.IntN(2)
	c.Nodes, c.K, c.Shrink, c.Lagged, c.Skews = 3+c.LateNodes, 1, r.IntN(2) == 0, -1, nil
	c.Heartbeat, c.Length, c.WriteInterval, c.Events = 400*time.Millisecond, 20*time.Second, 3*c.WriteInterval, nil
	for i, node := range r.Perm(c.Nodes) {
		c.Events = append(c.Events, Event{At: time.Duration(6+2*i) * time.Second, Kind: Reconfigure, Node: node, For: time.Duration(50+r.IntN(1000)) * time.Millisecond})
	}
	return c.withFaults(r)
}

// withFaults adds a few faults during the membership change.
func (c Config) withFaults(r *rand.Rand) Config {
	kinds := []Kind{Crash, Kill, Kill, Isolate, Isolate, Cut, Switchover, Blackout}
	for range 2 + r.IntN(4) {
		e := Event{At: time.Duration(5500+r.IntN(7000)) * time.Millisecond, Kind: kinds[r.IntN(len(kinds))], Node: r.IntN(c.Nodes), For: time.Duration(100+r.IntN(6000)) * time.Millisecond}
		e.Peer = (e.Node + 1 + r.IntN(c.Nodes-1)) % c.Nodes
		c.Events = append(c.Events, e)
	}
	slices.SortStableFunc(c.Events, byTime)
	return c
}

// join retries the add or replace command on the current active until it succeeds.
func (l *simulation) join(h, old *host, replace bool) {
	l.count(func(*Stats) { l.joining++ })
	defer l.count(func(*Stats) { l.joining-- })
	l.goroutines.Go(func() { l.startWhenKnown(h) })
	req := admin.AddNodeRequest{Node: h.name, Addrs: []string{h.name + ":7600"}}
	if replace {
		req.Replaces = old.name
	}
	for ; !l.stopping(); l.sleep(500 * time.Millisecond) {
		a := l.active()
		if a == nil {
			continue
		}
		p := a.running()
		if p == nil {
			continue
		}
		ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
		if a.name == req.Replaces {
			// If this fails, the next command is refused.
			_, _ = p.post(ctx, admin.Switchover.Path, admin.SwitchoverRequest{})
		}
		_, err := p.post(ctx, admin.AddNode.Path, req)
		cancel()
		if l.log.logf("%+v at %s: %v", req, a.name, err); err == nil {
			return
		}
	}
}

// startWhenKnown starts a late node as soon as any peer lists it as a member, even though that
// entry may still be lost.
func (l *simulation) startWhenKnown(h *host) {
	for ; !l.stopping(); l.sleep(200 * time.Millisecond) {
		for _, p := range l.up() {
			if slices.ContainsFunc(p.node.Status(context.Background(), true).Members, func(m admin.Member) bool { return m.Node == h.name }) {
				h.invited.Store(true)
				h.start()
				return
			}
		}
	}
}
