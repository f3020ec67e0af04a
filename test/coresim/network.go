package coresim

import "errors"

var (
	errNoAnswer   = errors.New("no answer")
	errNoSession  = errors.New("no session")
	errStreamDown = errors.New("stream broke")
)

// storeID is the token store's index in the network, after those of the nodes.
const storeID = 4

// network holds the current partitions and packet loss.
type network struct {
	cut        [storeID + 1][storeID + 1]Time // messages from i to j are lost until then
	lossyUntil Time                           // 1 of 8 is lost until then
}

func (s *Sim) reachable(from, to int) bool { return s.net.cut[from][to] <= s.now }

// lost decides whether a message is dropped.
func (s *Sim) lost(from, to int) bool {
	if !s.reachable(from, to) {
		return true
	}
	if s.net.lossyUntil > s.now && s.rng.IntN(8) == 0 {
		return true
	}
	return !s.faultsStopped && s.chance(s.c.Loss, 1000)
}

// delay returns a message's latency, which is sometimes long enough to reorder messages.
func (s *Sim) delay() Time {
	switch r := s.rng.IntN(100); {
	case r < 2 && !s.faultsStopped:
		return s.between(10*ms, 200*ms)
	case r < 10:
		return s.between(2*ms, 15*ms)
	}
	return s.between(100*us, 2*ms)
}

// reply answers a call. It may be called later, once or not at all.
type reply func(answer any, err error)

// call models an HTTP request to node `to`. The caller gets either one response or an error. The
// request may arrive twice or late.
func (p *proc) call(to int, what string, limit Time, ask func(q *proc, r reply), done func(answer any, err error)) {
	s, over, connected := p.s, false, p.n.connected()
	end := func(answer any, err error) {
		if !over && connected() {
			over = true
			done(answer, err)
		}
	}
	if s.c.Leases && !(s.reachable(p.n.id, to) && s.reachable(to, p.n.id)) &&
		(s.c.CutsReset || s.rng.IntN(2) == 0) {
		// The sessions were reset when the link was cut.
		s.after(s.between(0, 2*ms), p, func() { end(nil, errNoSession) })
		return
	}
	s.after(limit, p, func() { end(nil, errNoAnswer) })
	times := 1
	if !s.faultsStopped && s.rng.IntN(50) == 0 {
		times = 2
	}
	for range times {
		if s.lost(p.n.id, to) {
			continue
		}
		s.after(s.delay(), nil, func() {
			q := s.nodes[to].proc
			if q == nil {
				return
			}
			s.after(0, q, func() {
				if q.refuses(p) {
					return
				}
				s.traceEvent(q.n, what, uint64(p.n.id))
				ask(q, func(answer any, err error) {
					if q.dead || s.lost(to, p.n.id) {
						return
					}
					s.after(s.delay(), p, func() { end(answer, err) })
				})
			})
		})
	}
}
