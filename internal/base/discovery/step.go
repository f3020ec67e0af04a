package discovery

import (
	"context"
	"fmt"
	"slices"
	"time"
)

// schedule is the time of one step, and collects the time of the next.
type schedule struct{ now, next time.Time }

// reached reports whether t has come. If not, a step will run then.
func (c *schedule) reached(t time.Time) bool {
	if !t.After(c.now) {
		return true
	}
	if c.next.IsZero() || t.Before(c.next) {
		c.next = t
	}
	return false
}

func (s *Search) step() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.stepLocked()
}

// stepLocked does all that is due. It runs after each event, and at the time that it has scheduled.
func (s *Search) stepLocked() {
	if s.ctx.Err() != nil {
		return
	}
	c := &schedule{now: time.Now()}
	s.pauseOrResumeLocked(c)
	s.chooseLocked(c)
	s.giveUpLocked(c)
	s.forgetLocked(c)
	if s.running {
		s.askLocked(c)
	}
	close(s.changed)
	s.changed = make(chan struct{})
	if s.timer != nil {
		s.timer.Stop()
	}
	if !c.next.IsZero() {
		s.timer = time.AfterFunc(c.next.Sub(c.now), s.step)
	}
}

// pauseOrResumeLocked lets the search run only while somebody needs it.
func (s *Search) pauseOrResumeLocked(c *schedule) {
	watched := slices.ContainsFunc(s.endpoints, func(e *endpoint) bool { return e.watchers > 0 })
	needed := s.finders > 0 || watched || !c.reached(s.doubtedAt.Add(linger))
	if needed && !s.running {
		for _, e := range s.endpoints {
			// Results from before the pause may be hours old.
			if !e.current && !e.due(watchInterval).After(c.now) {
				e.contact = awaited
			}
		}
	}
	s.running = needed
}

// chooseLocked applies [choose]. A Sentinel has no role, and is therefore never chosen.
func (s *Search) chooseLocked(c *schedule) {
	highest := highestEpoch(s.viewsLocked(), s.served)
	if highest > s.highest {
		s.raisedAt = c.now
	}
	s.highest = highest
	if s.target != nil && s.target.node.rank(s.highest) == 0 {
		s.retireLocked()
	}
	views := s.viewsLocked()
	best := choose(views, s.highest)
	if best < 0 || views[best].current {
		s.offeredAt = time.Time{}
		return
	}
	if s.offeredAt.IsZero() {
		s.offeredAt = c.now
	}
	incomplete := slices.ContainsFunc(views, func(v view) bool { return v.contact == awaited })
	if incomplete && !c.reached(s.offeredAt.Add(choiceGrace)) {
		return
	}
	s.offeredAt = time.Time{}
	s.retireLocked()
	s.adoptLocked(s.endpoints[best], c.now)
}

func (s *Search) viewsLocked() []view {
	views := make([]view, len(s.endpoints))
	for i, e := range s.endpoints {
		views[i] = e.view
	}
	return views
}

func (s *Search) adoptLocked(e *endpoint, now time.Time) {
	e.current = true
	s.target = &Target{Addr: e.addr, node: e, since: now}
	s.target.Current, s.target.retire = context.WithCancel(s.ctx)
}

func (s *Search) retireLocked() {
	if s.target != nil {
		s.target.retire()
		s.target.node.current = false
		s.target = nil
	}
}

// giveUpLocked ends the requests on nodes that will not answer them. It spares the other nodes
// behind the same address, about which the search knows nothing.
func (s *Search) giveUpLocked(c *schedule) {
	for _, e := range s.endpoints {
		for node, r := range e.routes {
			if why := s.whyGiveUpLocked(c, e, node, r); why != "" {
				e.giveUpRequests(node, why)
			}
		}
	}
}

func (s *Search) whyGiveUpLocked(c *schedule, e *endpoint, node string, r *route) string {
	haveTarget := s.target != nil
	if node != e.Node {
		if r.last == nil {
			return ""
		}
		n := view{Answer: *r.last, contact: silent}
		if (n.Active && n.replaced(n.Epoch, s.highest)) || n.lost(haveTarget) {
			return fmt.Sprintf("leads to node %s now, and node %s is silent", e.Node, node)
		}
		return ""
	}
	since := s.raisedAt
	if !e.unansweredSince.IsZero() && e.unansweredSince.Before(since) {
		since = e.unansweredSince
	}
	switch {
	case e.replaced(e.activeIn, s.highest) && c.reached(since.Add(s.o.ReplacedGrace)):
		return fmt.Sprintf("was replaced as the active in epoch %d", s.highest)
	case e.lost(haveTarget) && c.reached(e.unansweredSince.Add(s.o.Timeout)):
		return fmt.Sprintf("has not answered for %s", s.o.Timeout)
	}
	return ""
}

// forgetLocked closes unused connections, and drops the nodes that only Sentinels had named.
func (s *Search) forgetLocked(c *schedule) {
	s.endpoints = slices.DeleteFunc(s.endpoints, func(e *endpoint) bool {
		if e.conn != nil && c.reached(e.endedAt.Add(keepUnused)) {
			e.disconnect()
		}
		inUse := e.current || e.asking || e.watchers > 0
		if e.namedAt.IsZero() || inUse || !c.reached(e.namedAt.Add(keepUnused)) {
			return false
		}
		e.disconnect()
		for node := range e.routes {
			e.giveUpRequests(node, "is no longer named by a Sentinel")
		}
		return true
	})
}

// askLocked starts the questions that are due.
func (s *Search) askLocked(c *schedule) {
	interval := searchInterval
	if t := s.target; t != nil && t.node.unansweredSince.IsZero() && !s.doubtedAt.After(t.node.askedAt) {
		interval = watchInterval
	}
	for _, e := range s.endpoints {
		// A node that seems to be replaced must get the chance to show that it forwards by now.
		inUse := e.routes[e.Node] != nil
		outdated := inUse && e.err == nil && e.replaced(e.activeIn, s.highest) && e.askedAt.Before(s.raisedAt)
		if e.asking || !(outdated || e.announced || c.reached(e.due(interval))) {
			continue
		}
		conn := e.conn
		e.conn = nil
		e.asking = true
		e.announced = false
		e.askedAt = c.now
		if e.unansweredSince.IsZero() {
			e.unansweredSince = c.now
		}
		s.questions.Go(func() { s.ask(e, conn) })
	}
	// The questions just started may change the interval.
	c.reached(c.now.Add(searchInterval))
}

// ask asks one question, and records the result.
func (s *Search) ask(e *endpoint, conn Conn) {
	conn, answer, err := e.ask(s.ctx, conn, s.o.Timeout, func(err error) {
		s.mu.Lock()
		defer s.mu.Unlock()
		e.recordFailure(err) // the requests on a silent standby must not wait for the attempt
		s.stepLocked()
	})

	s.mu.Lock()
	defer s.mu.Unlock()
	now := time.Now()
	e.conn = conn
	e.asking = false
	e.endedAt = now
	switch {
	case s.ctx.Err() != nil:
		e.disconnect()
	case !slices.Contains(s.endpoints, e):
		e.disconnect() // it has been removed
	case err != nil:
		e.recordFailure(err)
	default:
		e.recordAnswer(answer)
		s.learnLocked(answer, now)
	}
	s.stepLocked()
}

// learnLocked notes what an answer says about other nodes.
func (s *Search) learnLocked(answer Answer, now time.Time) {
	if answer.Active {
		s.served = max(s.served, answer.Epoch)
	}
	addr := answer.ActiveAddr
	if addr == "" {
		return
	}
	switch e := s.nodeLocked(addr); {
	case e == nil:
		s.endpoints = append(s.endpoints, &endpoint{addr: addr, dial: s.o.DialNode, namedAt: now})
	case !e.namedAt.IsZero():
		e.namedAt = now
	}
}
