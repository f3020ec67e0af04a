package sim

import (
	"fmt"
	"slices"
	"strings"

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
