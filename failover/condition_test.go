package failover

import (
	"testing"

	"repld/wal"
)

// allConditions returns every combination of the fields of a Condition.
func allConditions() (all []Condition) {
	for bits := range 1 << 14 {
		on := func(i int) bool { return bits>>i&1 == 1 }
		text := func(i int) string { return "x"[:bits>>i&1] }
		all = append(all, Condition{
			Blank: on(0), Incomplete: on(1), Doubt: on(2), Stateless: text(3), Wrong: on(4), Held: on(5), Lagged: on(6),
			KeepsDelay: on(7), Full: on(8), LowSpace: on(9), Exiting: on(10), Voteless: on(11), Unfit: text(12), Sick: text(13),
		})
	}
	return all
}

// R30: each flaw excludes a node from some occasion on, and from no earlier one.
func TestConditionExcludesNoMoreThanNeeded(t *testing.T) {
	const never = ByHandOver + 1
	for _, test := range []struct {
		condition  Condition
		allRespond bool
		from       Occasion
		reason     Reason
	}{
		{Condition{LowSpace: true, Voteless: true, Sick: "x"}, false, never, ""},
		{Condition{Exiting: true}, true, ByOperator, ReasonExiting},
		{Condition{Stateless: "x"}, true, ByOperator, ReasonStateless},
		{Condition{Blank: true}, true, ByOperator, ReasonBlank},
		{Condition{Held: true}, true, ByOperator, ReasonHeld},
		{Condition{Unfit: "x"}, true, ByOperator, ReasonUnfit},
		{Condition{Wrong: true}, true, ByOperator, ReasonWrongCopy},
		{Condition{Incomplete: true}, true, ByElection, ReasonIncomplete},
		{Condition{Incomplete: true, Doubt: true}, false, ByElection, ReasonIncomplete},
		{Condition{Incomplete: true, Doubt: true}, true, never, ""},
		{Condition{Lagged: true, KeepsDelay: true}, true, ByElection, ReasonLagged},
		{Condition{Lagged: true}, true, AtShutdown, ReasonLagged},
		{Condition{Full: true}, true, ByHandOver, ReasonDiskFull},
	} {
		for on := ByOperator; on < never; on++ {
			got := test.condition.CheckLead("a", on, test.allRespond)
			if (got != nil) != (on >= test.from) || (got != nil && got.Reason != test.reason) {
				t.Errorf("%+v on occasion %d: %q", test, on, got)
			}
		}
	}
}

func TestConditionNeverHandsBack(t *testing.T) {
	var fit []Condition
	for _, c := range allConditions() {
		if c.CheckLead("a", ByHandOver, false) == nil {
			fit = append(fit, c)
		}
	}
	for _, a := range fit { // only a fit node can get the role back
		for _, b := range fit {
			if a.reasonToHandOver(b) != "" && b.reasonToHandOver(a) != "" {
				t.Fatalf("the role moves between %+v and %+v", a, b)
			}
		}
	}
	full := Condition{Full: true}
	if full.reasonToHandOver(Condition{}) == "" || full.reasonToHandOver(Condition{LowSpace: true}) != "" {
		t.Error("a full active must hand over to a standby that is known to have space, and to no other")
	}
}

// R11, R30: only its own failed attempt lets a blank candidate disregard the token.
func TestFirstStartAfterTokenTimeout(t *testing.T) {
	m := NewMachine(MachineOptions{Node: "a", Nodes: []string{"a", "b"}, Shared: true})
	var stored wal.Epoch // by the host of a
	takesToken := func(holder string, epoch wal.Epoch) bool {
		blank := []Answer{{Node: "a", Reachable: true, Blank: true}, {Node: "b", Reachable: true, Blank: true}}
		blank[0].FirstEpoch = stored
		survey := &SurveyDone{Answers: blank, Token: Record{Rev: 1, Epoch: epoch, Holder: holder}}
		for _, action := range m.Step(PromoteRequested{Options: PromoteOptions{Surveyed: survey}}) {
			if a, ok := action.(AcquireToken); ok && a.First {
				stored = a.Record.Epoch
			}
		}
		defer m.Step(TokenLost{Attempt: m.attempt, Err: ErrTimeout})
		return m.wait.stage == stageToken
	}
	for i, step := range []struct {
		holder string
		epoch  wal.Epoch
		want   bool
	}{{"a", 1, false}, {"", 0, true}, {"b", 1, false}, {"a", 2, false}, {"a", 1, true}, {"a", 2, true}} {
		if got := takesToken(step.holder, step.epoch); got != step.want {
			t.Errorf("step %d, %+v: %t", i, step, got)
		}
	}
}

// R8, R30: a torn tail is harmless only if no other log can be elsewhere.
func TestTornTailIsElectedOnlyBesideAllLogs(t *testing.T) {
	torn := Condition{Incomplete: true, Doubt: true}
	for other, want := range map[Condition]bool{{}: true, torn: true, {Incomplete: true}: false, {Blank: true, Incomplete: true}: false} {
		d := NewDetector(DetectorOptions{Node: "a", Nodes: []string{"a", "b"}, Suspect: 1e9})
		if d.checkCandidate("a", Beat{Reported: &torn}) == nil {
			t.Fatal("a is a candidate before b has responded")
		}
		d.Step(BeatHeard{Beat{Node: "b", Reported: &other}})
		if refusal := d.checkCandidate("a", Beat{Reported: &torn}); (refusal == nil) != want {
			t.Errorf("beside %+v: %q", other, refusal)
		}
	}
}

// R30: the fast-forward would fail after the active has been fenced.
func TestFullStandbyDoesNotFastForward(t *testing.T) {
	for _, c := range []struct {
		standby, active Condition
		role            Role
		allowed         bool
	}{
		{Condition{Full: true}, Condition{}, RoleActive, false},
		{Condition{Full: true}, Condition{Exiting: true}, RoleStandby, false},
		{Condition{}, Condition{}, RoleActive, true},
		{Condition{Full: true}, Condition{Full: true}, RoleActive, true},
		{Condition{Full: true}, Condition{Lagged: true}, RoleStandby, false},
	} {
		p := pair()
		p.Without = ""
		p.Answers[0].Role, p.Answers[0].Position.LSN = c.role, 99
		p.Answers[0].SetCondition(c.active)
		p.Answers[1].SetCondition(c.standby)
		plan := Decide(newTakeoverEval(p).decisionInput("b", p.Stands["b"].Next))
		if plan.Allowed != c.allowed || (!plan.Allowed && plan.Refusals[len(plan.Refusals)-1].Reason != ReasonDiskFull) {
			t.Errorf("%+v: %+v", c, plan)
		}
	}
}
