package restore

import (
	"testing"

	"repld/internal/operate/admin"
)

// R23: every assignment of alarms to three nodes.
func TestDoubtAboutAnyNodeExcludesAllCheckpoints(t *testing.T) {
	doubts := map[string]bool{
		"backup": false, "copies-differ": true, "keys-inconsistent": true, "rows": true,
	}
	var explore func(nodes []admin.NodeStatus, want bool)
	explore = func(nodes []admin.NodeStatus, want bool) {
		if doubt := doubtOfCheckpoints(nodes); (doubt != "") != want {
			t.Errorf("%+v: the doubt is %q", nodes, doubt)
		}
		for alarm, doubting := range doubts {
			if len(nodes) < 3 {
				n := admin.NodeStatus{AlarmNames: []string{alarm}}
				n.Archive = &admin.ArchiveStatus{CheckFailed: alarm == "rows"}
				explore(append(nodes, n), want || doubting)
			}
		}
	}
	explore(nil, false)
}
