package main

import (
	"strings"
	"testing"

	"repld/internal/operate/admin"
)

// A log-shipping standby is healthy without an active, as long as it follows its archive.
func TestStatusOfLogShipping(t *testing.T) {
	st := admin.ClusterStatus{Nodes: []admin.NodeStatus{{Node: "z", Role: admin.RoleStandby, ShipSource: "shop"}}}
	var out strings.Builder
	if statusTable(&out, st); statusExitCode(st) != exitOK || !strings.Contains(out.String(), "follows the archive of shop") {
		t.Errorf("exit code %d:\n%s", statusExitCode(st), &out)
	}
	st.Nodes[0].Alarms = []string{"the archive of shop is not followed"}
	if code := statusExitCode(st); code != exitDegraded {
		t.Errorf("exit code %d with an alarm", code)
	}
	st.Nodes[0].ShipSource = ""
	if code := statusExitCode(st); code != exitNoActive {
		t.Errorf("exit code %d of a single node that is to be active", code)
	}
}

// A standby that has not asked its peers does not claim that there is no active.
func TestLocalStatusOfStandby(t *testing.T) {
	for link, want := range map[string]string{"stream": "active a ", "connecting": "active unknown"} {
		st := admin.ClusterStatus{
			Nodes:  []admin.NodeStatus{{Node: "b", Role: admin.RoleStandby, Holder: "a", Source: "a", Link: link}},
			Alarms: []string{"no reachable node is active: writes are refused"},
		}
		var out strings.Builder
		statusTable(&out, statusForText(st, true))
		if text := out.String(); !strings.Contains(text, want) || strings.Contains(text, "refused") {
			t.Errorf("link %s:\n%s", link, text)
		}
	}
}

func TestStatusOfActiveThatCannotServe(t *testing.T) {
	st := admin.ClusterStatus{Active: "a", Nodes: []admin.NodeStatus{{Node: "a", Role: admin.RoleActive, NotServing: "no lease"}}}
	st.RaiseAlarm("not-serving a", "a: the active cannot serve: no lease")
	var out strings.Builder
	if statusTable(&out, st); statusExitCode(st) != exitDegraded || !strings.Contains(out.String(), "ALARM a: the active cannot serve: no lease") {
		t.Errorf("exit code %d:\n%s", statusExitCode(st), &out)
	}
}
