package sim

import (
	"fmt"
	"slices"
	"time"

	"repld/internal/operate/admin"
)

// operator promotes a node when there has been no active for a while, trying the most advanced one
// first.
type operator struct {
	l           *simulation
	gracePeriod time.Duration
	attempts    int
	since       time.Time // when an active was last seen or a promotion last tried
}

func (w *operator) run() {
	w.since = time.Now()
	for !w.l.stopping() {
		w.l.sleep(time.Second)
		w.l.sampleEpochs()
		if w.l.active() != nil || (w.l.c.Outage != nil && !w.l.faultPhaseOver()) {
			w.since = time.Now()
			continue
		}
		if time.Since(w.since) < w.gracePeriod {
			continue
		}
		w.act()
		w.since = time.Now()
	}
}

// act promotes one node. It allows data loss only if some node's log does not count, and only after
// several attempts on every node, unless no other node could answer for that one.
func (w *operator) act() {
	up := w.l.up()
	if len(up) == 0 {
		return
	}
	slices.SortStableFunc(up, func(a, b *process) int {
		if a.status().Durable.Ahead(b.status().Durable) {
			return -1
		}
		return 1
	})
	p := up[w.attempts%len(up)]
	w.attempts++
	req := admin.PromoteRequest{Reason: "no node is active"}
	exhausted := w.attempts >= 4*len(up) && w.l.hasNonVoter()
	if w.l.faultPhaseOver() && (exhausted || slices.ContainsFunc(up, isSoleUntrustedHolder)) {
		req.AllowDataLoss, req.Bootstrap, req.Reason = true, true, consentReason+"no other way"
		w.l.count(func(s *Stats) { s.Stuck++ })
	}
	_ = w.l.promote(p, req)
}

// bootstrap makes the first node active. Using the Bootstrap option after a failed attempt counts
// as allowing data loss, because another node may have started its log.
func (l *simulation) bootstrap() {
	req := admin.PromoteRequest{Reason: "first"}
	for n := 0; !l.faultPhaseOver(); n++ {
		if n > 3 {
			req = admin.PromoteRequest{Reason: consentReason + "first", Bootstrap: true}
		}
		if p := l.hosts[0].running(); p != nil && l.promote(p, req) == nil {
			return
		}
		l.sleep(200 * time.Millisecond)
	}
}

// resume ends all maintenance.
func (l *simulation) resume() {
	if !l.c.Auto {
		return
	}
	l.goroutines.Go(func() {
		for !l.stopping() {
			for _, p := range l.up() {
				if f := p.status().Failover; f != nil && f.Paused != nil {
					l.post(p.h, admin.PauseFailover.Path, admin.PauseFailoverRequest{Resume: true})
				}
			}
			l.sleep(2 * time.Second)
		}
	})
}

// sampleEpochs reports each node's current epoch to the checker (R3).
func (l *simulation) sampleEpochs() {
	if l.witness != nil {
		l.witness.sampleEpoch()
	}
	for _, p := range l.up() {
		s := p.status()
		p.h.mu.Lock()
		inc := p.h.incarnation
		same := p.h.proc == p
		p.h.mu.Unlock()
		if same {
			p.probe.promised(inc, s.Epoch, s.Holder)
		}
	}
}

// up returns the running processes.
func (l *simulation) up() []*process {
	var all []*process
	for _, h := range l.hosts {
		if p := h.running(); p != nil {
			all = append(all, p)
		}
	}
	return all
}

// active is the host of the active in the highest epoch, nil if there is none.
func (l *simulation) active() *host {
	var best *host
	var epoch uint64
	for _, p := range l.up() {
		if s := p.status(); s.Role == admin.RoleActive && uint64(s.Epoch) >= epoch {
			best, epoch = p.h, uint64(s.Epoch)
		}
	}
	return best
}

// hasNonVoter reports whether some node's log does not count in a promotion. Every promotion may
// then be refused unless data loss is allowed, even though nothing was lost.
func (l *simulation) hasNonVoter() bool {
	for _, p := range l.up() {
		if s := p.status(); !s.Voter || s.Blank {
			return true
		}
	}
	return false
}

// isSoleUntrustedHolder reports whether p is no voter, and holds an epoch with k = 0. R5 then
// refuses every promotion without consent; see "Epochs" in failover/DESIGN.md.
func isSoleUntrustedHolder(p *process) bool {
	s := p.status()
	return s.Holder == p.h.name && s.Sync.K == 0 && !s.Voter
}

// unhealthy returns why the cluster is unhealthy, or "". A healthy cluster has one active, the
// configured sync set, and all other nodes following. With caughtUp, all nodes must also be at the
// same position.
func (l *simulation) unhealthy(caughtUp bool) string {
	a := l.active()
	if a == nil {
		return "no node is active"
	}
	p := a.running()
	if p == nil {
		return "the active is down"
	}
	s := p.status()
	l.mu.Lock()
	joining := l.joining
	l.mu.Unlock()
	if joining > 0 {
		return "a node is not added yet"
	}
	left, leaving := l.membershipChanges(p)
	if leaving != "" {
		return leaving + " has not left or joined yet"
	}
	if n := l.c.Nodes - 1 - len(left); s.Sync.K != min(l.c.K, n) || len(s.Sync.Members) != n || s.Degraded != "" {
		return fmt.Sprintf("the sync set of %s is %v, %s", a.name, s.Sync, s.Degraded)
	}
	if caughtUp && (s.Durable != s.End || s.Committed != s.End.LSN || s.Applied != s.End) {
		return fmt.Sprintf("%s ends at %v, is durable to %v, committed to %d, applied to %v", a.name, s.End, s.Durable, s.Committed, s.Applied)
	}
	for _, h := range l.others(a) {
		if slices.Contains(left, h.name) {
			continue
		}
		q := h.running()
		if q == nil {
			return h.name + " is down"
		}
		o := q.status()
		switch {
		case o.Epoch != s.Epoch || o.Source != a.name || !o.Voter || o.Role != admin.RoleStandby:
			return fmt.Sprintf("%s is %s, voter %v, obeys epoch %d of %s and follows %q (%s); %s is active in %d; alarms %v", h.name, o.Role, o.Voter, o.Epoch, o.Holder, o.Source, o.Link,
				a.name, s.Epoch, o.Alarms)
		case o.Link != "stream":
			return fmt.Sprintf("%s is linked to %s by %q", h.name, a.name, o.Link)
		case caughtUp && (o.Durable != s.Durable || o.Applied != s.Applied):
			return fmt.Sprintf("%s is durable to %v and applied to %v, %s to %v", h.name, o.Durable, o.Applied, a.name, s.Durable)
		}
	}
	return ""
}
