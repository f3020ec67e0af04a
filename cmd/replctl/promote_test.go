package main

import (
	"errors"
	"strings"
	"testing"

	"repld/internal/operate/admin"
)

func TestRefusalListsChanges(t *testing.T) {
	for _, changes := range [][]string{nil, {"c is held at LSN 7"}} {
		var out strings.Builder
		printRefusal(&out, "promote", admin.PromoteResult{Changes: changes}, errors.New("too few nodes"))
		unchanged, listed := strings.Contains(out.String(), "nothing was changed"), strings.Contains(out.String(), "changed: c is held")
		if unchanged != (changes == nil) || listed == unchanged {
			t.Errorf("after the changes %q:\n%s", changes, &out)
		}
	}
}

func TestRefusalSuggestsDataLossOnlyIfThatHelps(t *testing.T) {
	unproven := admin.Refusal{Reason: "unproven", Fact: "a is needed", Remedy: "start a", Overridable: true}
	held := admin.Refusal{Reason: "held", Fact: "b is held", Remedy: "release b"}
	for _, x := range []struct {
		verb     string
		out      admin.PromoteResult
		remedies string
		suggests bool
	}{
		{"promote", admin.PromoteResult{Refusals: []admin.Refusal{unproven, unproven}}, "What to do:\n  - start a\n  - to see", true},
		{"promote", admin.PromoteResult{Refusals: []admin.Refusal{held, unproven}}, "What to do:\n  - release b\n  - start a\n", false},
		{"switchover", admin.PromoteResult{Refusals: []admin.Refusal{unproven}}, "What to do:\n  - start a\n", false},
	} {
		var out strings.Builder
		printRefusal(&out, x.verb, x.out, errors.New("refused"))
		if !strings.Contains(out.String(), x.remedies) || strings.Contains(out.String(), "--allow-data-loss") != x.suggests {
			t.Errorf("%s with %+v:\n%s", x.verb, x.out, &out)
		}
	}
}

func TestPlanListsSteps(t *testing.T) {
	var out strings.Builder
	steps := []admin.PromoteStep{{Text: "run the hook"}, {Text: "start the epoch"}}
	printPromotePlan(&out, admin.PromoteResult{Allowed: true, Steps: steps, Consent: []string{admin.ConsentDataLoss}})
	if !strings.HasSuffix(out.String(), "  step 1: run the hook\n  step 2: start the epoch\n  requires --allow-data-loss\n") {
		t.Errorf("the plan is:\n%s", &out)
	}
}

func TestRefusedSyncPlanDescribesNoPromotion(t *testing.T) {
	var got strings.Builder
	out := admin.PromoteResult{
		Node: "a", Plan: true, Already: true, Epoch: 2, Previous: 2,
		Refusals: []admin.Refusal{{Fact: "it would be undone", Remedy: "stop b"}},
	}
	printPromotePlan(&got, out)
	want := "plan: a would stay the active at epoch 2\n" +
		"  synchronous standbys: " + out.Sync.String() + "\n" +
		"  it would be REFUSED:\n    - it would be undone\nWhat to do:\n  - stop b\n"
	if got.String() != want {
		t.Errorf("got:\n%s", &got)
	}
}
