package torture

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"repld/internal/operate/admin"
	"repld/test/support/cluster/harness"
	"repld/test/support/netns"
)

func partitionScenario() scenario {
	return scenario{
		name: "partition", share: 4, faultIDs: []string{"W1", "W2", "W5", "H8"}, skipReason: func(Options) string { return netSkipReason() },
		about: "use nftables for full and one-way network partitions and packet loss; promote on both sides",
		run:   runPartition,
	}
}

// firewall filters the traffic between the network namespaces of the nodes.
type firewall struct{ net *netns.Net }

// startFilteredCluster is like startCluster, with a network namespace for each node.
func (p *scenarioRun) startFilteredCluster(l fleetSpec) (*firewall, error) {
	l.network = harness.Namespaces
	if err := p.startCluster(l); err != nil {
		return nil, err
	}
	return &firewall{p.fleet.Net}, nil
}

// rule adds an nftables rule for a node's inbound traffic.
func (x *firewall) rule(n, text string) error {
	return nft(x.net.Host(n), "add table inet f; add chain inet f i { type filter hook input priority 0; }; add rule inet f i "+text)
}

func (x *firewall) heal() error {
	var errs []error
	for _, h := range x.net.Hosts {
		errs = append(errs, nft(h, "flush ruleset"))
	}
	return errors.Join(errs...)
}

func nft(on *netns.Host, text string) error { return runTool(on.Command("nft", text).Args...) }

// dropFrom drops all packets that node from sends to node to.
func (x *firewall) dropFrom(to, from string) error {
	return x.rule(to, "ip saddr "+x.net.Host(from).IP+" drop")
}

// partition cuts both directions.
func (x *firewall) partition(a, b string) error {
	return errors.Join(x.dropFrom(a, b), x.dropFrom(b, a))
}

// partitionFor blocks traffic in both directions between a and others at the bridge, with a kernel
// timeout. With partition and heal, the outage would also include the time that a busy machine
// needs to start nft.
func (x *firewall) partitionFor(lasts time.Duration, a string, others ...string) error {
	text := "flush ruleset; add table bridge f; add set bridge f cut { type ipv4_addr . ipv4_addr; flags timeout; }; " +
		"add chain bridge f w { type filter hook forward priority 0; }; add rule bridge f w ip saddr . ip daddr @cut drop; add rule bridge f w ip daddr . ip saddr @cut drop"
	for _, b := range others {
		text += fmt.Sprintf("; add element bridge f cut { %s . %s timeout %dms }", x.net.Host(a).IP, x.net.Host(b).IP, lasts.Milliseconds())
	}
	return nft(x.net.Switch, text)
}

// netSkipReason returns why this machine cannot filter traffic in network namespaces, or "". It
// probes only once.
var netSkipReason = sync.OnceValue(func() string {
	if why := rootSkipReason(); why != "" {
		return why
	}
	if why := missingTool("ip", "nft", "nsenter"); why != "" {
		return why
	}
	net, err := netns.New("p", "q")
	if err != nil {
		return err.Error()
	}
	x := &firewall{net}
	err = errors.Join(x.rule("p", "numgen random mod 100 < 5 drop"), x.partition("p", "q"), x.partitionFor(time.Second, "p", "q"), x.heal())
	if err = errors.Join(err, net.Close()); err != nil {
		return "cannot use nftables: " + err.Error()
	}
	return ""
})

// runPartition covers W1 and W2 (only the token holder acks, and a one-way link is closed), W5
// (packet loss) and H8 (promotion on both sides).
func runPartition(_ context.Context, p *scenarioRun) error {
	x, err := p.startFilteredCluster(fleetSpec{nodes: []string{"a", "b", "c"}, k: 1})
	if err != nil {
		return err
	}
	p.startMainLoad(false)
	kinds := []struct {
		name string
		do   func(x *firewall) error
	}{{"partition, promotion on both sides (W1, H8)", p.promoteOnBothSides}, {"one-way partition (W2)", p.oneWay}, {"packet loss (W5)", p.dropPackets}, {"standby cut off (W1)", p.isolateStandby}}
	for i := 0; p.nextRound() || i < len(kinds) && p.ctx.Err() == nil; i++ {
		k := kinds[i%len(kinds)]
		p.log.Info("injecting network fault", "fault", k.name)
		if err := p.awaitAcks(30); err != nil {
			return err
		}
		p.row.Faults++
		if err := k.do(x); err != nil {
			return fmt.Errorf("%s: %w", k.name, errors.Join(err, x.heal()))
		}
		if err := x.heal(); err != nil {
			return err
		}
		if err := p.awaitCaughtUp(); err != nil {
			return fmt.Errorf("after %s: %w", k.name, err)
		}
		p.row.Rounds = max(p.row.Rounds, i+1)
	}
	return p.finalCheck()
}

// promoteOnBothSides isolates the active and promotes a node on each side. The isolated node has no
// majority, so it must refuse or report that it is already active. The other promotion must
// succeed.
func (p *scenarioRun) promoteOnBothSides(x *firewall) error {
	old := p.active
	for _, n := range p.fleet.others(old.Name) {
		if err := x.partition(old.Name, n.Name); err != nil {
			return err
		}
	}
	ctx, cancel := context.WithTimeout(p.ctx, 30*time.Second)
	defer cancel()
	alone := make(chan error, 1)
	go func() {
		r, err := admin.Promote.Call(ctx, old.Admin(), promoteRequest, nil)
		if err == nil && !r.Already {
			err = fmt.Errorf("isolated node %s was promoted to epoch %d (H8)", old.Name, r.Epoch)
			alone <- err
			return
		}
		alone <- nil
	}()
	err := p.replaceCutOff(old, p.randomOther(old), func() { _ = x.heal() })
	return errors.Join(err, <-alone)
}

// oneWay blocks either all inbound or all outbound traffic of a standby.
func (p *scenarioRun) oneWay(x *firewall) error {
	victim := p.randomOther(p.active)
	mute := p.rnd.IntN(2) == 0
	for _, n := range p.fleet.others(victim.Name) {
		to, from := victim.Name, n.Name
		if mute {
			to, from = from, to
		}
		if err := x.dropFrom(to, from); err != nil {
			return err
		}
	}
	if err := p.awaitAcks(60); err != nil {
		return err
	}
	return p.awaitStandbyDown(victim)
}

// isolateStandby isolates a standby and checks that it cannot be promoted.
func (p *scenarioRun) isolateStandby(x *firewall) error {
	victim := p.randomOther(p.active)
	for _, n := range p.fleet.others(victim.Name) {
		if err := x.partition(victim.Name, n.Name); err != nil {
			return err
		}
	}
	ctx, cancel := context.WithTimeout(p.ctx, 30*time.Second)
	defer cancel()
	r, err := admin.Promote.Call(ctx, victim.Admin(), promoteRequest, nil)
	var refused *admin.Error
	if err == nil {
		return fmt.Errorf("isolated node %s was promoted to epoch %d (H8)", victim.Name, r.Epoch)
	}
	if !errors.As(err, &refused) || refused.Code != admin.CodeRefused {
		return fmt.Errorf("promotion of isolated node %s: expected a refusal, got: %w", victim.Name, err)
	}
	return p.awaitAcks(60)
}

// awaitStandbyDown waits until the active has noticed that a standby does not answer.
func (p *scenarioRun) awaitStandbyDown(victim *node) error {
	return p.until(60*time.Second, "the active notices that "+victim.Name+" is reachable in only one direction (W2)", func() error {
		s, err := p.active.Status(p.ctx)
		if err != nil {
			return err
		}
		for _, y := range s.Standbys {
			if y.Node == victim.Name && y.State != "down" {
				return fmt.Errorf("standby %s is %s", y.Node, y.State)
			}
		}
		return nil
	})
}

// dropPackets drops a share of all packets at one node.
func (p *scenarioRun) dropPackets(x *firewall) error {
	victim := p.fleet.order[p.rnd.IntN(3)]
	if err := x.rule(victim, fmt.Sprintf("numgen random mod 100 < %d drop", 1+p.rnd.IntN(20))); err != nil {
		return err
	}
	p.pause(time.Second)
	return p.awaitAcks(10)
}
