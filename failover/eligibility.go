package failover

import (
	"cmp"
	"slices"
)

// This file holds the election rules that do not depend on time. Detector applies them to
// heartbeats once the active is gone, and TakeOver applies them to a survey while it is alive. A
// forecast therefore matches the real election (R18); only the messages differ.

// eligibility holds what the election rules need to know about a voter.
type eligibility struct {
	automatic, paused bool
	hotCandidate      bool // it is not lagged, and could be elected itself
}

// ineligibleReason identifies the rule that prevents a node from being or supporting a candidate.
type ineligibleReason int

const (
	eligible ineligibleReason = iota
	reasonPaused
	reasonManual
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

// checkVoteSupport returns the reason, if any, why the node rejects a candidate even if there is no
// active.
func (s eligibility) checkVoteSupport(lagged bool) ineligibleReason {
	if lagged && s.hotCandidate {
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
