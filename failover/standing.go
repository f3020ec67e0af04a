package failover

import (
	"cmp"
	"slices"
)

// The rules of an election that hang on no clock, each once (R18). The Detector applies them to what heartbeats say when the active is gone, TakeOver to the answers of a survey while it
// lives. Only the words are their own.

// standing is what these rules ask of one node.
type standing struct {
	automatic, paused bool
	witness, lagged   bool
	blank, held       bool
	voter             bool // its log is known to be complete
	unfit             bool // a promotion would be refused there, whatever the logs hold
}

// standingOf is that of a data node by its heartbeat, which does not say the mode.
func standingOf(b Beat) standing {
	return standing{paused: b.Paused.On, lagged: b.Lagged, blank: b.Blank, held: b.Held, voter: b.Voter, unfit: b.Unfit != ""}
}

// founder is the standing in a cluster whose nodes are all blank: no log can lack anything.
func (s standing) founder() standing {
	s.blank, s.voter = false, true
	return s
}

// bar is the rule that keeps a node from standing, or from supporting another one.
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

// idle says why the node does nothing without a person.
func (s standing) idle() bar {
	switch {
	case s.paused:
		return barPaused
	case !s.automatic:
		return barManual
	}
	return unbarred
}

// stands says why a data node is no candidate.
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

// supports says why the node is against a candidate, though no active is left.
func (s standing) supports(lagged bool) bar {
	if lagged && !s.lagged && !s.witness && s.stands() == unbarred {
		return cmp.Or(s.idle(), barHot)
	}
	return s.idle()
}

// unleased reports whether the holder of these terms may serve on without a majority, so that nobody is elected beside it (R16).
func (m *Members) unleased() bool { return m != nil && m.Epoch > 0 && !m.Leased }

// tally is the outcome of a poll.
type tally struct {
	voters  []string // besides the candidate
	support int      // the candidate's own among it
	won     bool
}

// need is how much support is a majority.
func (t tally) need() int { return (len(t.voters)+1)/2 + 1 }

// tally counts the support for a candidate among nodes: it takes a majority of those that vote and are not away, and of each electorate of the terms.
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
