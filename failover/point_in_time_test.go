package failover

import (
	"strings"
	"testing"

	"repld/wal"
)

// pointInTimeInput describes three nodes whose logs end at LSN 100 of a's epoch 1. Node c has
// applied up to LSN 40, and the target is LSN 60.
func pointInTimeInput() DecisionInput {
	s := oneEpoch{n: 3, k: 1, acked: 7, answers: 7}.decisionInput(2, false)
	for i := range s.Answers {
		a := &s.Answers[i]
		a.Position = wal.Position{Epoch: 1, LSN: 100, Hash: 100}
		a.Committed, a.Applied = 100, 100
	}
	s.Answers[2].Applied = 40
	s.Cut = &Cut{At: wal.Position{Epoch: 1, LSN: 55, Hash: 55}, LSN: 60, Why: "before DEL user:*"}
	s.Next.K = 0
	return s
}

// A point-in-time promotion changes only the starting position. R5 still requires the old epoch to
// be fenced.
func TestDecideCut(t *testing.T) {
	for _, tc := range []struct {
		name    string
		change  func(*DecisionInput)
		refused string // "" = allowed
	}{
		{"allowed", func(*DecisionInput) {}, ""},
		{"applied too far", func(s *DecisionInput) { s.Answers[2].Applied = 56 }, "has already applied LSN 56"},
		{"log too short", func(s *DecisionInput) { s.Answers[2].Position.LSN = 59 }, "ends at LSN 59, before LSN 60"},
		{"of an older epoch", func(s *DecisionInput) { s.Answers[1].Position.Epoch = 2 }, "common prefix is not known"},
		{"too few to fence", func(s *DecisionInput) { s.Answers[0] = Answer{Node: "a"}; s.Answers[1] = Answer{Node: "b"} }, "needed for epoch 1"},
		{"held is no obstacle", func(s *DecisionInput) { s.Answers[2].Held = true }, ""},
		{"held without a cut", func(s *DecisionInput) { s.Answers[2].Held, s.Cut = true, nil }, "c is held"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			s := pointInTimeInput()
			tc.change(&s)
			p := Decide(s)
			why := strings.Join(p.Reasons, "; ")
			if p.Allowed != (tc.refused == "") || !strings.Contains(why, tc.refused) {
				t.Fatalf("allowed %t: %s", p.Allowed, why)
			}
			if !p.Allowed {
				return
			}
			if p.Source != "c" || p.Target != s.Cut.At || p.Loss != (Loss{From: 61, To: 100}) || !p.Consented || p.Cut == nil {
				t.Fatalf("plan %+v", p)
			}
		})
	}
}

// With consent to data loss, the plan reports that unreachable nodes may have more records after
// the cut.
func TestDecideCutWithDataLoss(t *testing.T) {
	s := pointInTimeInput()
	s.Answers[0], s.AllowDataLoss = Answer{Node: "a"}, true
	s.Answers[1] = Answer{Node: "b"}
	p := Decide(s)
	if !p.Allowed || p.Source != "c" || p.Target != s.Cut.At || p.Loss != (Loss{From: 61, To: 100, Unknown: true}) {
		t.Fatalf("plan %+v", p)
	}
}
