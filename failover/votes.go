package failover

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// This file implements both sides of a poll (pre-vote): the candidate's and the voter's.

// pollOf returns the Poll that the sender of b would send as a candidate.
func pollOf(b Beat) Poll {
	c := b.Condition()
	return Poll{
		Candidate: b.Node, Epoch: b.Epoch, Lagged: b.Lagged, Full: b.Full,
		Sick: b.Sick, Priority: b.Priority, Zone: b.Zone, LSN: b.Position.LSN, Blank: b.Blank,
		Slow: c.Slow(), Limited: b.Limited || c.Stopping,
	}
}

func (d *Detector) ownPoll() Poll {
	c := pollOf(d.self.Beat)
	c.Candidate = d.o.Node
	return c
}

// rank orders data nodes, which may include this one, by their heartbeats.
func (d *Detector) rank(nodes []string) []string {
	r := Ranking{PreferZone: d.o.PreferZone, Members: d.self.Members}
	return r.Order(nodes, func(n string) Beat {
		if n == d.o.Node {
			return d.self.Beat
		}
		return d.peers[n].beat
	})
}

// outranks reports whether this node is a better candidate than the peer that has sent p. It uses
// only the two polls, so that both agree, whatever else they know and whichever release they run.
// Otherwise each could refuse the other for good. If no zone is preferred, a node without a zone
// comes first.
func (d *Detector) outranks(p Poll) bool {
	rival := func(p Poll) successor {
		return successor{Poll: p, elsewhere: p.Zone != d.o.PreferZone}
	}
	return orderSuccessors([]successor{rival(d.ownPoll()), rival(p)})[0] == d.o.Node
}

// pollTimeout returns how long a candidate waits for votes. A vote travels in the answer to a
// heartbeat, so it counts for as long as such an answer sustains a lease (R30). A later one would
// elect an active that steps down for lack of a lease, again and again (R36).
func (o DetectorOptions) pollTimeout() Mono { return max(MaxRoundTrip(o.Lease), 2*o.Interval) }

// describePollTimeout returns why the poll that has just timed out has failed.
func (d *Detector) describePollTimeout() string {
	late := slices.DeleteFunc(d.tallyVotes().voters, func(n string) bool { return !d.awaitsVote(n) })
	if len(late) == 0 {
		return noMajority
	}
	return fmt.Sprintf("%s did not vote within %d ms; %s",
		strings.Join(late, ", "), d.o.pollTimeout().Milliseconds(), remedyLateVoters)
}

// awaitsVote reports whether a voter is not suspected, and has not answered the present poll.
func (d *Detector) awaitsVote(voter string) bool {
	_, voted := d.election.votes[voter]
	return !voted && !d.peers[voter].suspected
}

func (d *Detector) tallyVotes() tally {
	supports := func(n string) bool { return d.election.votes[n].Support }
	return d.self.Members.tally(d.o.Node, d.all, d.self.Away, supports)
}

func (d *Detector) requestVotes() {
	e := &d.election
	e.round++
	e.polling, e.polledAt, e.votes = true, d.now, map[string]Vote{}
	d.emit(AskVotes{Round: e.round, Poll: d.ownPoll()})
	d.countVotes()
}

func (d *Detector) onVote(v Voted) {
	e := &d.election
	if !e.polling || v.Round != e.round || d.peers[v.Node] == nil {
		return
	}
	e.votes[v.Node] = v.Vote
	d.countVotes()
}

// countVotes ends the poll once the outcome is certain. It does not wait for suspected voters, such
// as the old active.
func (d *Detector) countVotes() {
	e := &d.election
	t := d.tallyVotes()
	open, reason, wait := 0, "", Mono(0)
	for _, n := range t.voters {
		v, voted := e.votes[n]
		switch {
		case d.awaitsVote(n):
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
		e.polling, e.promoting = false, true
		d.waitReason = ""
		d.emit(Promote{Vacant: d.vacantSince, Reason: fmt.Sprintf("automatic, supported by %d of %d voters: %s", t.support, len(t.voters)+1, d.vacancyReason)})
	case t.support+open < t.quorum(), open == 0:
		d.schedulePollRetry(cmp.Or(reason, noMajority), wait)
	}
}

const noMajority = "no majority of the voters answered"

// schedulePollRetry schedules an early retry, because the active may soon time out on the other
// voters too. A nonzero wait caps the delay.
func (d *Detector) schedulePollRetry(reason string, wait Mono) {
	e := &d.election
	e.polling = false
	e.fails++
	after := (d.o.Interval / 4) << min(e.fails-1, 5)
	if wait > 0 {
		after = min(after, wait)
	}
	e.retry = d.now + after
	d.reportWaiting("not elected: " + reason)
}

func (d *Detector) onPromotionResult(err error) {
	e := &d.election
	e.promoting = false
	if err == nil {
		e.fails, e.retry = 0, d.now+2*d.o.Interval
		return
	}
	e.fails++
	e.retry = d.now + d.o.Interval<<min(e.fails, 6)
	d.reportWaiting("promotion failed: " + err.Error())
}

// Judge returns this node's vote in another node's poll. The vote grants nothing.
func (d *Detector) Judge(p Poll) Vote {
	no := func(format string, args ...any) Vote { return Vote{Reason: fmt.Sprintf(format, args...)} }
	own := d.eligibility()
	own.hotCandidate = !d.isWitness() && !d.self.Lagged && d.checkCandidate(d.o.Node, d.self.Beat) == nil
	against := own.checkVoteSupport(p.Lagged)
	switch {
	case against == reasonPaused:
		return no("paused for maintenance: %s", d.self.Paused.Reason)
	case against == reasonManual:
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
	if why := d.manualModeBlocker(p.Candidate); why != "" {
		return no("%s", why)
	}
	if node, age := d.liveActive(p.Candidate); node != "" {
		v := no("it heard from the active %s %d ms ago", node, age.Milliseconds())
		v.Wait = max(d.o.Lease, d.o.Suspect) - age
		return v
	}
	if against == reasonHotStandby {
		return no("it is a hot standby, the candidate a lagged one")
	}
	if e := d.election; (e.polling || e.promoting) && d.outranks(p) {
		return no("it is a candidate itself")
	}
	if s := d.supported; s.candidate != p.Candidate && d.now < s.until {
		return no("it supports %s", s.candidate)
	}
	d.supported.candidate, d.supported.until = p.Candidate, d.now+2*d.o.Interval
	d.election.polling = false
	return Vote{Support: true}
}

// liveActive returns the active that this node has seen within the lease, if any. It excludes a
// node that is proven dead or has reported stepping down.
func (d *Detector) liveActive(candidate string) (node string, age Mono) {
	for _, n := range d.o.Nodes {
		p := d.peers[n]
		if p == nil || !p.everSeen || p.dead || n == candidate || p.beat.Epoch < d.self.Epoch {
			continue
		}
		serves := p.beat.Role == RoleActive || p.beat.Role == RoleCandidate
		if age := d.now - p.lastSeen; serves && age < max(d.o.Lease, d.o.Suspect) {
			return n, age
		}
	}
	return "", 0
}
