package failover

import (
	"cmp"
	"slices"
)

// This file holds the election rules that do not depend on time. Detector applies them to
// heartbeats once the active is gone, and TakeOver applies them to a survey while it is alive. A
// forecast therefore matches the real election (R18); only the messages differ.

// eligibility holds the properties of a node that the election rules use.
type eligibility struct {
	automatic, paused bool
	witness, lagged   bool
	blank, held       bool
	voter             bool // its log is known to be complete
	unfit             bool // it cannot be promoted, whatever the logs contain
}

// eligibilityOf derives a data node's eligibility from its heartbeat, which does not include the
// failover mode.
func eligibilityOf(b Beat) eligibility {
	return eligibility{paused: b.Paused.On, lagged: b.Lagged, blank: b.Blank, held: b.Held, voter: b.Voter, unfit: b.Unfit != ""}
}

// atBootstrap returns the eligibility in a cluster whose nodes are all blank, where no log can be
// incomplete.
func (s eligibility) atBootstrap() eligibility {
	s.blank, s.voter = false, true
	return s
}

// ineligibleReason identifies the rule that prevents a node from being or supporting a candidate.
type ineligibleReason int

const (
	eligible ineligibleReason = iota
	reasonPaused
	reasonManual
	reasonBlank
	reasonHeld
	reasonUnfit
	reasonIncomplete
	reasonHotStandby
)

// checkAutomatic returns the reason, if any, why the node takes no automatic action.
func (s eligibility) checkAutomatic() ineligibleReason {
	switch {
	case s.paused:
		return reasonPaused
	case !s.automatic:
		return reasonManual
	}
	return eligible
}

// checkCandidacy returns the reason, if any, why a data node cannot be a candidate.
func (s eligibility) checkCandidacy() ineligibleReason {
	switch {
	case s.blank:
		return reasonBlank
	case s.held:
		return reasonHeld
	case s.unfit:
		return reasonUnfit
	case !s.voter:
		return reasonIncomplete
	}
	return eligible
}

// checkVoteSupport returns the reason, if any, why the node rejects a candidate even if there is no
// active.
func (s eligibility) checkVoteSupport(lagged bool) ineligibleReason {
	if lagged && !s.lagged && !s.witness && s.checkCandidacy() == eligible {
		return cmp.Or(s.checkAutomatic(), reasonHotStandby)
	}
	return s.checkAutomatic()
}

// servesWithoutLease reports whether the holder may keep serving without a majority, in which case
// no other node may be elected (R16).
func (m *Members) servesWithoutLease() bool { return m != nil && m.Epoch > 0 && !m.Leased }

// tally is the outcome of a poll.
type tally struct {
	voters  []string // excluding the candidate
	support int      // votes in favor, including the candidate's own
	won     bool
}

// quorum returns the number of votes that form a majority.
func (t tally) quorum() int { return (len(t.voters)+1)/2 + 1 }

// tally counts the votes for candidate. Winning requires a majority of the voting nodes that are
// not away, and a majority of each voter set in m.
func (m *Members) tally(candidate string, nodes, away []string, supports func(node string) bool) tally {
	t := tally{voters: without(m.Voting(nodes), append(slices.Clone(away), candidate)), support: 1}
	for _, v := range t.voters {
		if supports(v) {
			t.support++
		}
	}
	t.won = t.support >= t.quorum() && m.Elects(away, func(n string) bool { return n == candidate || supports(n) })
	return t
}
