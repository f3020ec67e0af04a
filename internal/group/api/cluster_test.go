package api

import (
	"strings"
	"testing"

	"repld/internal/operate/admin"
)

// A voter that two nodes report as stale has one alarm.
func TestStaleVoterAlarm(t *testing.T) {
	token := &admin.TokenVoter{Stale: []string{"w"}}
	c := admin.ClusterStatus{Nodes: []admin.NodeStatus{
		{Node: "a", Role: admin.RoleActive, Token: token}, {Node: "b", Token: token}, {Node: "w"},
	}}
	summarizeCluster(&c)
	if all := c.NamedAlarms; len(all) != 1 || all[0].Name != "stale-voter w" || !strings.Contains(all[0].Text, "token/raft") {
		t.Errorf("alarms: %v", all)
	}
}
