package torture

import (
	"context"
	"fmt"
	"time"

	"repld/test/support/freeport"
	"repld/test/torture/faultproxy"
)

func wireScenario() scenario {
	return scenario{
		name: "wire", share: 4, faultIDs: []string{"W1", "W2", "W4", "W6", "W7", "W8", "W11"},
		about: "use proxies between nodes to inject latency, throttling, bit flips, and half-open, one-way and flapping links",
		run:   runWire,
	}
}

// linkProxies holds the proxy for each pair of nodes. The node whose name sorts first dials.
type linkProxies struct {
	p     *scenarioRun
	links map[string]*faultproxy.Proxy // "ab": a dials b
}

// runWire injects one link fault per round. An isolated active must ack nothing, an impaired
// standby must not block writes, and the cluster must recover once the link heals.
func runWire(_ context.Context, p *scenarioRun) error {
	w := &linkProxies{p: p, links: map[string]*faultproxy.Proxy{}}
	real := map[string]string{}
	for _, n := range []string{"a", "b", "c"} {
		addr, err := freeport.Addr()
		if err != nil {
			return err
		}
		real[n] = addr
	}
	for _, pair := range []string{"ab", "ac", "bc"} {
		x, err := faultproxy.New("127.0.0.1:0", real[pair[1:]], p.rnd.Uint64())
		if err != nil {
			return err
		}
		p.addCleanup(x.Close)
		w.links[pair] = x
	}
	err := p.startCluster(fleetSpec{
		nodes: []string{"a", "b", "c"}, k: 1, addr: real,
		peerAddr: func(from, to string) string {
			if x := w.links[from+to]; x != nil {
				return x.Addr()
			}
			return real[to] // never dialled
		},
	})
	if err != nil {
		return err
	}
	p.startMainLoad(false)
	kinds := []struct {
		name string
		do   func() error
	}{
		{"delay (W6)", w.delay}, {"throttled link (W7)", w.trickle}, {"flipped bits (W11)", w.flip}, {"half-open (W8)", w.halfOpen}, {"one way (W2)", w.oneWay},
		{"flapping (W4)", w.flap}, {"active cut off (W1)", w.cutOff},
	}
	p.rnd.Shuffle(len(kinds), func(i, j int) { kinds[i], kinds[j] = kinds[j], kinds[i] })
	for i := 0; p.nextRound() || i < len(kinds) && p.ctx.Err() == nil; i++ {
		k := kinds[i%len(kinds)]
		p.log.Info("injecting link fault", "fault", k.name)
		if err := p.awaitAcks(30); err != nil {
			return err
		}
		p.row.Faults++
		if err := k.do(); err != nil {
			return fmt.Errorf("%s: %w", k.name, err)
		}
		w.heal()
		if err := p.awaitCaughtUp(); err != nil {
			return fmt.Errorf("after %s: %w", k.name, err)
		}
		p.row.Rounds = max(p.row.Rounds, i+1)
	}
	flips := 0
	for _, x := range w.links {
		flips += x.Flips()
	}
	p.note("%d bits were flipped", flips)
	return p.finalCheck()
}

func (w *linkProxies) heal() {
	for _, x := range w.links {
		x.Heal()
	}
}

// setRules sets the inbound and outbound rules on all links of a node.
func (w *linkProxies) setRules(n *node, in, out faultproxy.Rule) {
	for pair, x := range w.links {
		switch n.Name {
		case pair[:1]: // n dials, so its traffic is upstream
			x.Set(out, in)
		case pair[1:]:
			x.Set(in, out)
		}
	}
}

// delay adds latency to one node's links. That slows writes only if the node is the active, and
// must break nothing.
func (w *linkProxies) delay() error {
	r := faultproxy.Rule{Delay: time.Duration(5+w.p.rnd.IntN(60)) * time.Millisecond}
	w.setRules(w.p.fleet.nodes[w.p.fleet.order[w.p.rnd.IntN(3)]], r, r)
	return w.p.awaitAcks(60)
}

// trickle throttles a standby's links to a few bytes per second. They are closed when progress is
// overdue, and the other standby is enough to commit.
func (w *linkProxies) trickle() error {
	r := faultproxy.Rule{BytesPerSec: 20}
	w.setRules(w.p.randomOther(w.p.active), r, r)
	if err := w.p.awaitAcks(60); err != nil {
		return err
	}
	w.p.pause(w.p.randomDuration(time.Second))
	return nil
}

// flip flips bits on all links of a node, which may be the active. No corrupt data may be accepted.
func (w *linkProxies) flip() error {
	victim := w.p.fleet.nodes[w.p.fleet.order[w.p.rnd.IntN(3)]]
	r := faultproxy.Rule{FlipEvery: 300 + w.p.rnd.IntN(20_000)}
	w.setRules(victim, r, r)
	w.p.pause(time.Second)
	if victim != w.p.active {
		return w.p.awaitAcks(30)
	}
	return nil
}

// halfOpen blocks a standby's traffic without closing its connections. Both sides must detect that
// themselves.
func (w *linkProxies) halfOpen() error {
	victim := w.p.randomOther(w.p.active)
	w.setRules(victim, faultproxy.Rule{Hold: true}, faultproxy.Rule{Hold: true})
	if err := w.p.awaitAcks(60); err != nil {
		return err
	}
	return w.p.until(40*time.Second, "the active notices that the link to "+victim.Name+" is half-open (W8)", func() error {
		s, err := w.p.active.Status(w.p.ctx)
		if err != nil {
			return err
		}
		for _, x := range s.Standbys {
			if x.Node == victim.Name && x.State != "down" {
				return fmt.Errorf("standby %s is %s", x.Node, x.State)
			}
		}
		return nil
	})
}

// oneWay blocks a standby's traffic in one direction.
func (w *linkProxies) oneWay() error {
	hold, pass := faultproxy.Rule{Hold: true}, faultproxy.Rule{}
	in, out := hold, pass
	if w.p.rnd.IntN(2) == 0 {
		in, out = pass, hold
	}
	w.setRules(w.p.randomOther(w.p.active), in, out)
	if err := w.p.awaitAcks(60); err != nil {
		return err
	}
	w.p.pause(w.p.randomDuration(2 * time.Second))
	return nil
}

// flap breaks and restores links several times per second.
func (w *linkProxies) flap() error {
	for range 15 {
		for _, x := range w.links {
			if w.p.rnd.IntN(2) == 0 {
				x.Refuse(true)
			}
		}
		w.p.pause(w.p.randomDuration(100 * time.Millisecond))
		w.heal()
		w.p.pause(w.p.randomDuration(150 * time.Millisecond))
	}
	return nil
}

// cutOff isolates the active while some clients keep using it. It must ack nothing, and must follow
// the new active once the links heal.
func (w *linkProxies) cutOff() error {
	p := w.p
	old := p.active
	hold := faultproxy.Rule{Hold: true}
	w.setRules(old, hold, hold)
	return p.replaceCutOff(old, p.randomOther(old), w.heal)
}

// replaceCutOff promotes next while the old active is isolated with clients pinned to it, and then
// calls heal.
func (p *scenarioRun) replaceCutOff(old, next *node, heal func()) error {
	pinned := p.startLoad(fmt.Sprintf("loyal%d", len(p.loads)), 4, false, old)
	defer pinned.cancel()
	if err := p.promote(next); err != nil {
		return err
	}
	acked := pinned.acked.Load()
	p.load.move(next)
	if err := p.awaitAcks(60); err != nil {
		return err
	}
	if n := pinned.acked.Load(); n != acked {
		return fmt.Errorf("isolated node %s acknowledged %d commands after %s was promoted (R2)", old.Name, n-acked, next.Name)
	}
	heal()
	if err := p.awaitReadOnly(old); err != nil {
		return err
	}
	pinned.stop()
	return nil
}
