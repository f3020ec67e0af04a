package failover

import (
	"cmp"
	"slices"
)

// This file holds the election rules that do not depend on time. Detector applies them to
// heartbeats once the active is gone, and TakeOver applies them to a survey while it is alive. A
// forecast therefore matches the real election (R18); only the messages differ.

// eligibility holds the properties of a node that the election rules use.
type standing struct {
	automatic, paused bool
	witness, lagged   bool
	blank, held       bool
	voter             bool // its log is known to be complete
	unfit             bool // it cannot be promoted, whatever the logs contain
}

// eligibilityOf derives a data node's eligibility from its heartbeat, which does not include the
// failover mode.
func standingOf(b Beat) standing {
	return standing{paused: b.Paused.On, lagged: b.Lagged, blank: b.Blank, held: b.Held, voter: b.Voter, unfit: b.Unfit != ""}
}

// atBootstrap returns the eligibility in a cluster whose nodes are all blank, where no log can be
// incomplete.
func (s standing) founder() standing {
	s.blank, s.voter = false, true
	return s
}

// ineligibleReason identifies the rule that prevents a node from being or supporting a candidate.
type bar int

const (
	unbarred bar = iota
	barPaused
	barManual
	barBlank
	barHeld
	barUnfit
	barIncomplete
	barHot
)

// checkAutomatic returns the reason, if any, why the node takes no automatic action.
func (s standing) idle() bar {
	switch {
	case s.paused:
		return barPaused
	case !s.automatic:
		return barManual
	}
	return unbarred
}

// checkCandidacy returns the reason, if any, why a data node cannot be a candidate.
func (s standing) stands() bar {
	switch {
	case s.blank:
		return barBlank
	case s.held:
		return barHeld
	case s.unfit:
		return barUnfit
	case !s.voter:
		return barIncomplete
	}
	return unbarred
}

// checkSupport returns the reason, if any, why the node rejects a candidate even if there is no
// active.
func (s standing) supports(lagged bool) bar {
	if lagged && !s.lagged && !s.witness && s.stands() == unbarred {
		return cmp.Or(s.idle(), barHot)
	}
	return s.idle()
}

// servesWithoutLease reports whether the holder may keep serving without a majority, in which case
// no other node may be elected (R16).
func (m *Members) unleased() bool { return m != nil && m.Epoch > 0 && !m.Leased }

// tally is the outcome of a poll.
type tally struct {
	voters  []string // excluding the candidate
	support int      // votes in favor, including the candidate's own
	won     bool
}

// quorum returns the number of votes that form a majority.
func (t tally) need() int { return (len(t.voters)+1)/2 + 1 }

// tally counts the votes for candidate. Winning requires a majority of the voting nodes that are
// not away, and a majority of each voter set in m.
func (m *Members) tally(candidate string, nodes, away []string, supports func(node string) bool) tally {
	t := tally{voters: without(m.Voting(nodes), append(slices.Clone(away), candidate)), support: 1}
	for _, v := range t.voters {
		if supports(v) {
			t.support++
		}
	}
	t.won = t.support >= t.need() && m.Elects(away, func(n string) bool { return n == candidate || supports(n) })
	return t
}
