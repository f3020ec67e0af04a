package failover

import (
	"cmp"
	"fmt"
	"slices"
)

// How a candidate asks the others for support, and what this node answers when it is asked.

// claimOf is what a node would say in a poll of its own.
func claimOf(b Beat) Poll {
	return Poll{Candidate: b.Node, Epoch: b.Epoch, Lagged: b.Lagged, Full: b.Full, Limited: b.Limited, Sick: b.Sick, Priority: b.Priority, Zone: b.Zone, LSN: b.Position.LSN, Blank: b.Blank}
}

func (d *Detector) claim() Poll {
	c := claimOf(d.self.Beat)
	c.Candidate = d.o.Node
	return c
}

// better reports whether x should rather be active than y: a hot one before a lagged one, one with
// room on its disk, one with the last active's Service, one whose application answers, one that is
// not far behind, the preferred zone, the higher priority; then the name decides.
func (d *Detector) better(x, y Poll) bool {
	no := func(b bool) int {
		if b {
			return 1
		}
		return 0
	}
	far := func(a, b Poll) int { return no(a.LSN+farBehind < b.LSN) }
	return cmp.Or(
		cmp.Compare(no(x.Lagged), no(y.Lagged)),
		cmp.Compare(no(x.Full), no(y.Full)),
		cmp.Compare(no(x.Limited), no(y.Limited)),
		cmp.Compare(no(x.Sick != ""), no(y.Sick != "")),
		cmp.Compare(far(x, y), far(y, x)),
		cmp.Compare(no(x.Zone != d.o.PreferZone), no(y.Zone != d.o.PreferZone)),
		cmp.Compare(y.Priority, x.Priority),
		cmp.Compare(x.Candidate, y.Candidate),
	) < 0
}

func (d *Detector) poll() {
	e := &d.election
	e.round++
	e.polling, e.asked, e.votes = true, d.now, map[string]Vote{}
	d.emit(AskVotes{Round: e.round, Poll: d.claim()})
	d.count()
}

func (d *Detector) voted(v Voted) {
	e := &d.election
	if !e.polling || v.Round != e.round || d.peers[v.Node] == nil {
		return
	}
	e.votes[v.Node] = v.Vote
	d.count()
}

// count ends the poll when its outcome is clear. Nobody waits for the answer of a voter that is suspected itself, as the old active is.
func (d *Detector) count() {
	e := &d.election
	t := d.self.Members.tally(d.o.Node, slices.Concat(d.o.Nodes, d.o.Witnesses), d.self.Away, func(n string) bool { return e.votes[n].Support })
	open, reason, wait := 0, "", Mono(0)
	for _, n := range t.voters {
		v, voted := e.votes[n]
		switch {
		case !voted && !d.peers[n].suspected:
			open++
		case voted && !v.Support:
			if text := n + ": " + v.Reason; reason == "" || text < reason {
				reason = text
			}
			if v.Wait > 0 && (wait == 0 || v.Wait < wait) {
				wait = v.Wait
			}
		}
	}
	switch {
	case t.won:
		e.polling, e.trying = false, true
		d.said = ""
		d.emit(Promote{Vacant: d.vacant, Reason: fmt.Sprintf("automatic, supported by %d of %d voters: %s", t.support, len(t.voters)+1, d.why)})
	case t.support+open < t.need(), open == 0:
		d.pollFailed(cmp.Or(reason, noMajority), wait)
	}
}

const noMajority = "no majority of the voters answered"

// pollFailed tries again soon: whom another voter still hears it may cease to hear in a moment, at the latest after wait, if that is known.
func (d *Detector) pollFailed(reason string, wait Mono) {
	e := &d.election
	e.polling = false
	e.fails++
	after := (d.o.Interval / 4) << min(e.fails-1, 5)
	if wait > 0 {
		after = min(after, wait)
	}
	e.retry = d.now + after
	d.wait("not elected: " + reason)
}

func (d *Detector) tried(err error) {
	e := &d.election
	e.trying = false
	if err == nil {
		e.fails, e.retry = 0, d.now+2*d.o.Interval
		return
	}
	e.fails++
	e.retry = d.now + d.o.Interval<<min(e.fails, 6)
	d.wait("promotion failed: " + err.Error())
}

// Judge answers the poll of another node: would this voter have it take over? It grants nothing.
func (d *Detector) Judge(p Poll) Vote {
	no := func(format string, args ...any) Vote { return Vote{Reason: fmt.Sprintf(format, args...)} }
	against := d.standing().supports(p.Lagged)
	switch {
	case against == barPaused:
		return no("paused for maintenance: %s", d.self.Paused.Reason)
	case against == barManual:
		return no("its failover.mode is manual")
	case d.peers[p.Candidate] == nil || !slices.Contains(d.o.Nodes, p.Candidate):
		return no("%s is not a data node of this cluster", p.Candidate)
	case p.Epoch < d.self.Epoch:
		return no("it knows the newer epoch %d of %s", d.self.Epoch, d.self.Holder)
	case d.self.Role == RoleActive:
		return no("it is active in epoch %d", d.self.Epoch)
	case d.self.Role == RoleCandidate:
		return no("it is taking over itself")
	}
	if why := d.unleased(p.Candidate); why != "" {
		return no("%s", why)
	}
	if node, age := d.hears(p.Candidate); node != "" {
		v := no("it heard from the active %s %d ms ago", node, age.Milliseconds())
		v.Wait = max(d.o.Lease, d.o.Suspect) - age
		return v
	}
	if against == barHot {
		return no("it is a hot standby, the candidate a lagged one")
	}
	if e := d.election; (e.polling || e.trying) && d.better(d.claim(), p) {
		return no("it is a candidate itself")
	}
	if s := d.supported; s.candidate != p.Candidate && d.now < s.until {
		return no("it supports %s", s.candidate)
	}
	d.supported.candidate, d.supported.until = p.Candidate, d.now+2*d.o.Interval
	d.election.polling = false
	return Vote{Support: true}
}

// hears names the active that this node has heard within the lease, unless its process is proven to be gone or it says itself that it is active no more.
func (d *Detector) hears(candidate string) (node string, age Mono) {
	for _, n := range d.o.Nodes {
		p := d.peers[n]
		if p == nil || !p.ever || p.dead || n == candidate || p.beat.Epoch < d.self.Epoch {
			continue
		}
		serves := p.beat.Role == RoleActive || p.beat.Role == RoleCandidate
		if age := d.now - p.heard; serves && age < max(d.o.Lease, d.o.Suspect) {
			return n, age
		}
	}
	return "", 0
}
