package failover

import (
	"slices"
	"testing"

	"repld/wal"
)

// A log that has merely grown since its answer counts after a second query. A log that has lost
// records never does (R11).
func TestOvertaken(t *testing.T) {
	at := func(lsn wal.LSN) wal.Position { return wal.Position{Epoch: 1, LSN: lsn, Hash: wal.Hash(lsn)} }
	// The holder a is gone, and k = 1 of b and c, whose logs end at lsn. knows sets what c has
	// observed.
	survey := func(lsn wal.LSN, knows func(*Answer)) DecisionInput {
		s := oneEpoch{n: 3, k: 1, answers: 6}.decisionInput(2, true)
		for i := range s.Answers {
			if a := &s.Answers[i]; a.Reachable {
				a.Position = at(lsn)
			}
			if a := &s.Answers[i]; a.Node == "c" {
				knows(a)
			}
		}
		return s
	}
	saw := func(lsn wal.LSN) func(*Answer) {
		return func(a *Answer) { a.Seen = map[string]ObservedPosition{"b": {Position: at(lsn)}} }
	}
	committed := func(lsn wal.LSN) func(*Answer) { return func(a *Answer) { a.Committed = lsn } }
	for name, c := range map[string]struct {
		knows func(wal.LSN) func(*Answer)
		asked []string
	}{"seen": {saw, []string{"b"}}, "committed": {committed, []string{"b", "c"}}} {
		if got := Overtaken(survey(5, c.knows(5)).Answers); got != nil {
			t.Errorf("%s: %v are asked again, though all agree", name, got)
		}
		s := survey(5, c.knows(7))
		first := s.Answers
		if got := Overtaken(first); !slices.Equal(got, c.asked) || Decide(s).Allowed {
			t.Errorf("%s: %v are asked again, want %v; allowed at once: %v", name, got, c.asked, Decide(s).Allowed)
		}
		for then, later := range map[string][]Answer{"grown": survey(7, c.knows(9)).Answers, "lost": survey(6, c.knows(0)).Answers, "silent": {{Node: "b"}, {Node: "c"}}} {
			s.Answers = Renewed(first, later)
			if p := Decide(s); p.Allowed != (then == "grown") || !s.Answers[1].Reachable {
				t.Errorf("%s, then %s: allowed %v: %q", name, then, p.Allowed, p.Reasons)
			}
		}
	}
}
