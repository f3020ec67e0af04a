package failover

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"repld/wal"
)

func withJoiningNode(t *testing.T) *Members {
	first := new(Members).Begin(1, "a", []string{"a", "b", "w"}, true, time.Second)
	m, err := first.Enroll(Roster{{Name: "a"}, {Name: "b"}, {Name: "w", Witness: true}}, Peer{Name: "d"}, "")
	if err != nil {
		t.Fatal(err)
	}
	return first.Merge(m) // the record as a peer would hold it
}

// A node that the candidate does not know yet counts as not having responded (R8), unless it has no
// data.
func TestRosterOfTheAnswers(t *testing.T) {
	for filled, want := range map[bool]bool{false: true, true: false} {
		m := withJoiningNode(t)
		m.Joining.Filled = filled
		a, b := Answer{Node: "a", Reachable: true, Members: m.Told()}, Answer{Node: "b", Reachable: true}
		q := ruleEval{DecisionInput: DecisionInput{Candidate: "b", Nodes: []string{"a", "b"}, Answers: []Answer{a, b}}, answers: map[string]Answer{"a": a, "b": b}}
		if q.allAnswered() != want {
			t.Errorf("d is filled: %t, all have answered: %t", filled, !want)
		}
	}
}

// A dead node is removed while its replacement waits, so each step changes one vote (R16).
func TestRosterReplacesDeadNode(t *testing.T) {
	alive := func(n string) bool { return n != "b" }
	s := Propagation{Knows: alive, Filled: alive, Apart: func(string) bool { return false }, Sets: []wal.SyncSet{{Members: []string{"d"}, K: 1}}}
	var voters []string
	for m := withJoiningNode(t).Leave("b", ""); m != nil; m, _ = m.Advance(s) {
		voters = append(voters, strings.Join(m.Voters, ""))
	}
	if got := strings.Join(slices.Compact(voters), " "); got != "abw aw adw" {
		t.Errorf("voters were %s", got)
	}
	s.Token = []string{"a", "b"}
	if next, _ := withJoiningNode(t).Leave("b", "").Advance(s); next != nil {
		t.Error("a vote is taken away while the token log lacks another voter")
	}
}

func TestRosterIsBounded(t *testing.T) {
	for m := withJoiningNode(t); ; {
		next, err := m.Enroll(m.Roster, Peer{Name: fmt.Sprint("node", len(m.Roster)), Addr: "192.0.2.100:7600"}, "")
		if err != nil {
			return
		}
		if _, err := encodeMembers(next); err != nil {
			t.Fatal(err)
		}
		m = next
	}
}
