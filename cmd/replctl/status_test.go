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
