package ocf

import (
	"testing"

	"repld/internal/operate/admin"
)

func TestWorstGroupSetsTheState(t *testing.T) {
	type node = admin.NodeStatus
	active, fit := node{Role: admin.RoleActive}, node{Eligibility: new(admin.Eligibility)}
	blank := &admin.Eligibility{ByOperator: "blank"}
	for name, tc := range map[string]struct {
		first, second node
		role          Role
		score         int
	}{
		"active":  {active, active, Promoted, scoreActive},
		"mixed":   {active, fit, Mixed, scoreStandby},
		"standby": {fit, fit, Unpromoted, scoreStandby},
		"witness": {fit, node{Role: admin.RoleWitness}, Unpromoted, scoreNever},
		"lagged":  {fit, node{Mode: "lagged", Blank: true, Eligibility: blank}, Unpromoted, scoreNever},
		"new":     {fit, node{Blank: true, Eligibility: blank}, Unpromoted, scoreLastResort},
		"emptied": {fit, node{Blank: true, Epoch: 3, Eligibility: blank}, Unpromoted, scoreNever},
		"unknown": {fit, node{}, Unpromoted, scoreNever},
		"added":   {active, node{Blank: true, Eligibility: blank}, Promoted, scoreActive},
		"held":    {fit, node{Hold: new(admin.ReplayHold)}, Unpromoted, scoreNever},
		"full": {
			fit, node{Eligibility: &admin.Eligibility{ByHandOver: "disk-full"}}, Unpromoted, scoreLastResort,
		},
	} {
		if got := stateOf([]node{tc.first, tc.second}); got.Role != tc.role || got.Score != tc.score {
			t.Errorf("%s: %+v", name, got)
		}
	}
}
