package coresim

import (
	"fmt"
	"math/rand/v2"
	"strings"

	"repld/test/support/testenv"
	"repld/test/torture/invariant"
)

// Result is how a run ended.
type Result struct {
	Config Config
	Err    error    // the first violation
	Hash   uint64   // hash of the whole trace
	Trace  []string // the last lines, if they were asked for
	Stats  Stats
}

// healthyWithin is how long the cluster may take after the last fault to become healthy with an
// operator's help (R12, R15). It allows for several promotions to time out.
const healthyWithin = 150 * sc

// Run runs a configuration. lines is how many lines of trace to keep, 0 for none, which is much
// faster.
func Run(c Config, lines int) Result {
	s := &Sim{c: c, rng: rand.New(rand.NewPCG(c.Seed, 0x51)), check: invariant.New(), trace: trace{on: lines > 0, limit: lines}}
	if c.Shared {
		s.store = &tokenStore{}
	}
	for i := range c.Nodes {
		s.addNode(i)
	}
	for _, n := range s.nodes {
		n.disk.epoch.skipSync = s.mutant(LyingSync)
		s.after(s.between(0, 5*ms), nil, n.start)
	}
	if c.Nodes > 1 {
		s.after(20*ms, nil, s.bootstrap)
	}
	s.startClients()
	for _, e := range c.Events {
		s.at(e.At, nil, func() { s.inject(e) })
	}
	s.run(c.Length, nil)
	if c.Outage && s.stopped == nil {
		s.judgeProgress()
	}
	if s.stopped == nil {
		s.heal()
	}
	s.stats.Time = s.now
	return Result{Config: c, Err: s.check.Err(), Hash: s.trace.hash, Trace: s.trace.last(), Stats: s.stats}
}

// heal ends all faults and checks liveness.
func (s *Sim) heal() {
	s.faultsStopped = true
	s.net = network{}
	s.traceEvent(nil, "calm")
	for _, n := range s.nodes {
		n.thaw()
		n.failSync, n.disk.epoch.opsUntilCrash, n.disk.epoch.onCrash = false, 0, nil
		if n.proc == nil {
			s.after(s.between(0, 100*ms), nil, n.start)
		}
	}
	for _, n := range s.nodes {
		if p := n.proc; p != nil && p.voter != nil && n.disk.paused.On {
			s.after(0, p, func() { p.voter.setMaintenance(false) })
		}
	}
	s.operator.since, s.operator.unhealthySince = s.now, s.now
	began := s.now
	s.operatorRepair()
	s.finalWrite()
	s.run(began+healthyWithin, func() bool { return s.clients.finalAcked && s.unhealthy() == "" })
	if why := s.unhealthy(); s.check.Err() == nil && s.stopped == nil && (why != "" || !s.clients.finalAcked) {
		s.check.Fail("R12", "%d s after the last fault the cluster is not healthy: %s (last write acked: %v)", healthyWithin/sc, why, s.clients.finalAcked)
	}
	s.stats.Healed = s.now - began
}

// finalWrite retries until an otherwise healthy cluster acks a write.
func (s *Sim) finalWrite() {
	if s.clients.finalAcked || s.check.Err() != nil {
		return
	}
	s.after(100*ms, nil, s.finalWrite)
	if s.unhealthy() != "" {
		return
	}
	s.write(s.openNodes()[0], func(err error) { s.clients.finalAcked = s.clients.finalAcked || err == nil })
}

func (s *Sim) byName(name string) *node { return s.nodes[name[0]-'a'] }

// Report describes a failed run: its options, replay command, events and last trace lines.
func (r Result) Report() string {
	var b strings.Builder
	fmt.Fprintf(&b, "%v\n%v\n", r.Err, r.Config)
	fmt.Fprintf(&b, "replay: %s\n", testenv.Replay("TestSeed", fmt.Sprint("REPLD_SEED=", r.Config.Seed)))
	fmt.Fprintf(&b, "events:\n%slast lines:\n", formatEvents(r.Config.Events))
	for _, l := range r.Trace {
		b.WriteString("  " + l + "\n")
	}
	return b.String()
}
