package sim

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"repld/test/torture/history"
	"repld/wal"
)

// checkFrameTime checks that frame timestamps never decrease, regardless of the actives' clocks
// (R19).
func (p *probe) checkFrameTime(f *wal.Frame) {
	if f.Prev == p.last.hash && f.Time.Before(p.last.time) {
		p.check.Fail("R19", "%s applies LSN %d of %v behind a frame of %v", p.node, f.First, f.Time, p.last.time)
	}
	p.last.hash, p.last.time = f.Hash, f.Time
}

// checkSkewAlarm checks that the active of a healthy cluster raises an alarm if another node's
// clock differs from its own (R19).
func (l *simulation) checkSkewAlarm() {
	a := l.active()
	if len(l.c.Skews) == 0 || a == nil || l.facts.err() != nil || !slices.ContainsFunc(l.others(a), func(h *host) bool { return l.c.Skews[h.id] != l.c.Skews[a.id] }) {
		return
	}
	for range 20 {
		if p := a.running(); p != nil && p.hasAlarm("the clock of") {
			l.count(func(s *Stats) { s.Skewed++ })
			return
		}
		l.sleep(l.c.Heartbeat)
	}
	l.facts.fail("R19", "%s does not tell that the clocks differ: %v", a.name, l.c.Skews)
}

// hasAlarm reports whether one of the node's alarms contains text.
func (p *process) hasAlarm(text string) bool {
	return strings.Contains(fmt.Sprint(p.status().Alarms), text)
}

// drawClockSteps sets one node's clock forward and back, in half of the runs.
func drawClockSteps(r *rand.Rand, c Config) (steps []Event) {
	node := r.IntN(c.Nodes)
	for range r.IntN(2) * 4 {
		steps = append(steps, Event{At: time.Duration(r.Int64N(int64(c.Length))), Kind: ClockStep, Node: node, Arg: 2 * (r.IntN(3) - 1)})
	}
	return steps
}

// contendForLock tries to take a lock of one hour again and again. A step of a minority of the
// clocks must not give it to a second client (R19).
func (l *simulation) contendForLock() {
	c := caller{l: l, rng: rand.New(rand.NewPCG(l.c.Seed, 500))}
	defer c.close()
	for taken := false; l.working(); l.sleep(500 * time.Millisecond) {
		reply, out := c.do("SET", "lock", fmt.Sprint("lock#", time.Since(l.began)), "NX", "EX", "3600")
		granted := out == history.OK && len(reply) > 0
		if granted && taken && !l.facts.lossAllowed() {
			l.facts.fail("R19", "%s has granted a lock that another client holds", l.hosts[c.target].name)
		}
		taken = taken || granted
	}
}
