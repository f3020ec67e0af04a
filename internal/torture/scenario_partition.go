package torture

import (
	"context"
	"errors"
	"fmt"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"repld/internal/operate/admin"
)

func partitionScenario() scenario {
	return scenario{
		name: "partition", share: 4, faultIDs: []string{"W1", "W2", "W5", "H8"}, skipReason: func(Options) string { return netSkipReason() },
		about: "use nftables for full and one-way network partitions and packet loss; promote on both sides",
		run:   runPartition,
	}
}

// namespaces is an isolated network with one namespace per node and one for the bridge between
// them.
type namespaces struct {
	tag   string
	index map[string]int
}

func (x *namespaces) ns(n string) string { return "rt" + x.tag + n }

// enter returns the command prefix that runs a program in a node's namespace. It avoids `ip netns
// exec`, which also creates a mount namespace. That would keep unmounted file systems alive and
// defeat simulated power losses.
func (x *namespaces) enter(n string) []string {
	return []string{"nsenter", "--net=/run/netns/" + x.ns(n)}
}

// addr is a node's address.
func (x *namespaces) addr(n string) string { return fmt.Sprintf("10.79.0.%d:7600", x.index[n]) }

// namespaceCounter keeps the namespace names of concurrent scenarios unique.
var namespaceCounter atomic.Int64

func newNamespaces(names ...string) (*namespaces, error) {
	x := &namespaces{tag: fmt.Sprintf("%dn%d", os.Getpid(), namespaceCounter.Add(1)), index: map[string]int{}}
	sw := x.ns("-sw")
	steps := [][]string{{"ip", "netns", "add", sw}, {"ip", "-n", sw, "link", "add", "br0", "type", "bridge"}, {"ip", "-n", sw, "link", "set", "br0", "up"}}
	for i, n := range names {
		x.index[n] = i + 1
		ns, v := x.ns(n), "v"+n
		steps = append(steps, []string{"ip", "netns", "add", ns},
			[]string{"ip", "-n", sw, "link", "add", v, "type", "veth", "peer", "name", "eth0", "netns", ns},
			[]string{"ip", "-n", sw, "link", "set", v, "master", "br0", "up"},
			[]string{"ip", "-n", ns, "addr", "add", fmt.Sprintf("10.79.0.%d/24", i+1), "dev", "eth0"},
			[]string{"ip", "-n", ns, "link", "set", "eth0", "up"}, []string{"ip", "-n", ns, "link", "set", "lo", "up"})
	}
	for _, s := range steps {
		if err := runTool(s...); err != nil {
			return x, errors.Join(err, x.close())
		}
	}
	return x, nil
}

func (x *namespaces) close() error {
	var errs []error
	for n := range x.index {
		errs = append(errs, runTool("ip", "netns", "del", x.ns(n)))
	}
	return errors.Join(append(errs, runTool("ip", "netns", "del", x.ns("-sw")))...)
}

// rule adds an nftables rule for a node's inbound traffic.
func (x *namespaces) rule(n, text string) error {
	return x.nft(n, "add table inet f; add chain inet f i { type filter hook input priority 0; }; add rule inet f i "+text)
}

func (x *namespaces) heal() error {
	var errs []error
	for n := range x.index {
		errs = append(errs, x.nft(n, "flush ruleset"))
	}
	return errors.Join(errs...)
}

func (x *namespaces) nft(n, text string) error { return runTool(append(x.enter(n), "nft", text)...) }

// dropFrom drops all packets that node from sends to node to.
func (x *namespaces) dropFrom(to, from string) error {
	return x.rule(to, fmt.Sprintf("ip saddr 10.79.0.%d drop", x.index[from]))
}

// partition cuts both directions.
func (x *namespaces) partition(a, b string) error {
	return errors.Join(x.dropFrom(a, b), x.dropFrom(b, a))
}

// partitionFor blocks traffic in both directions between a and others at the bridge, with a kernel
// timeout. With partition and heal, the outage would also include the time that a busy machine
// needs to start nft.
func (x *namespaces) partitionFor(lasts time.Duration, a string, others ...string) error {
	text := "flush ruleset; add table bridge f; add set bridge f cut { type ipv4_addr . ipv4_addr; flags timeout; }; " +
		"add chain bridge f w { type filter hook forward priority 0; }; add rule bridge f w ip saddr . ip daddr @cut drop; add rule bridge f w ip daddr . ip saddr @cut drop"
	for _, b := range others {
		text += fmt.Sprintf("; add element bridge f cut { 10.79.0.%d . 10.79.0.%d timeout %dms }", x.index[a], x.index[b], lasts.Milliseconds())
	}
	return x.nft("-sw", text)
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
	x, err := newNamespaces("p", "q")
	if err != nil {
		return "cannot create network namespaces: " + err.Error()
	}
	err = errors.Join(x.rule("p", "numgen random mod 100 < 5 drop"), x.partition("p", "q"), x.partitionFor(time.Second, "p", "q"), x.heal())
	if err = errors.Join(err, x.close()); err != nil {
		return "cannot use nftables: " + err.Error()
	}
	return ""
})

// runPartition covers W1 and W2 (only the token holder acks, and a one-way link is closed), W5
// (packet loss) and H8 (promotion on both sides).
func runPartition(_ context.Context, p *scenarioRun) error {
	x, err := newNamespaces("a", "b", "c")
	if err != nil {
		return err
	}
	p.addCleanup(x.close)
	err = p.startCluster(fleetSpec{nodes: []string{"a", "b", "c"}, k: 1, addr: x.addr, wrap: x.enter})
	if err != nil {
		return err
	}
	p.startMainLoad(false)
	kinds := []struct {
		name string
		do   func(x *namespaces) error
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
func (p *scenarioRun) promoteOnBothSides(x *namespaces) error {
	old := p.active
	for _, n := range p.fleet.others(old.name) {
		if err := x.partition(old.name, n.name); err != nil {
			return err
		}
	}
	ctx, cancel := context.WithTimeout(p.ctx, 30*time.Second)
	defer cancel()
	alone := make(chan error, 1)
	go func() {
		r, err := old.admin.Promote(ctx, promoteRequest, nil)
		if err == nil && !r.Already {
			err = fmt.Errorf("isolated node %s was promoted to epoch %d (H8)", old.name, r.Epoch)
			alone <- err
			return
		}
		alone <- nil
	}()
	err := p.replaceCutOff(old, p.randomOther(old), func() { _ = x.heal() })
	return errors.Join(err, <-alone)
}

// oneWay blocks either all inbound or all outbound traffic of a standby.
func (p *scenarioRun) oneWay(x *namespaces) error {
	victim := p.randomOther(p.active)
	mute := p.rnd.IntN(2) == 0
	for _, n := range p.fleet.others(victim.name) {
		to, from := victim.name, n.name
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
func (p *scenarioRun) isolateStandby(x *namespaces) error {
	victim := p.randomOther(p.active)
	for _, n := range p.fleet.others(victim.name) {
		if err := x.partition(victim.name, n.name); err != nil {
			return err
		}
	}
	ctx, cancel := context.WithTimeout(p.ctx, 30*time.Second)
	defer cancel()
	r, err := victim.admin.Promote(ctx, promoteRequest, nil)
	var refused *admin.Error
	if err == nil {
		return fmt.Errorf("isolated node %s was promoted to epoch %d (H8)", victim.name, r.Epoch)
	}
	if !errors.As(err, &refused) || refused.Code != admin.CodeRefused {
		return fmt.Errorf("promotion of isolated node %s: expected a refusal, got: %w", victim.name, err)
	}
	return p.awaitAcks(60)
}

// awaitStandbyDown waits until the active has noticed that a standby does not answer.
func (p *scenarioRun) awaitStandbyDown(victim *node) error {
	return p.until(60*time.Second, "the active notices that "+victim.name+" is reachable in only one direction (W2)", func() error {
		s, err := p.active.status(p.ctx)
		if err != nil {
			return err
		}
		for _, y := range s.Standbys {
			if y.Node == victim.name && y.State != "down" {
				return fmt.Errorf("standby %s is %s", y.Node, y.State)
			}
		}
		return nil
	})
}

// dropPackets drops a share of all packets at one node.
func (p *scenarioRun) dropPackets(x *namespaces) error {
	victim := p.fleet.order[p.rnd.IntN(3)]
	if err := x.rule(victim, fmt.Sprintf("numgen random mod 100 < %d drop", 1+p.rnd.IntN(20))); err != nil {
		return err
	}
	p.pause(time.Second)
	return p.awaitAcks(10)
}
