package api

import (
	"strings"
	"testing"

	"repld/failover"
	"repld/internal/operate/admin"
	"repld/wal"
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

// A standby cannot vouch for an active that had no synchronous standby.
func TestDataAtRiskAfterShrink(t *testing.T) {
	for lastActive, want := range map[string]string{"b": "unknown", "a": "none known"} {
		c := admin.ClusterStatus{Nodes: []admin.NodeStatus{
			{Node: "a", Role: admin.RoleStandby, Voter: true, Epoch: 1, Holder: lastActive, Durable: wal.Position{Epoch: 1}},
			{Node: "b", Error: "down"},
		}}
		if summarizeCluster(&c); !strings.HasPrefix(c.AtRisk.Statement, want) {
			t.Errorf("after the active %s: %s", lastActive, c.AtRisk.Statement)
		}
	}
}

// b has taken the token, but never got the records that a acknowledged alone.
func TestDataAtRiskAfterUnfinishedPromotion(t *testing.T) {
	c := admin.ClusterStatus{Nodes: []admin.NodeStatus{
		{Node: "a", Error: "no answer"},
		{Node: "b", Role: admin.RoleStandby, Voter: true, Epoch: 2, Holder: "b", Committed: 5, Durable: wal.Position{Epoch: 1, LSN: 5}},
	}}
	summarizeCluster(&c)
	if !strings.HasPrefix(c.AtRisk.Statement, "unknown") {
		t.Error(c.AtRisk.Statement)
	}
}

// R5: c alone may have acknowledged the last writes of a.
func TestDataAtRiskNeedsQuorumOfSyncSet(t *testing.T) {
	for k, want := range map[int]string{1: "unknown", 2: "none known"} {
		b := admin.NodeStatus{
			Node: "b", Role: admin.RoleStandby, Voter: true, Epoch: 1, Holder: "a",
			Durable: wal.Position{Epoch: 1},
			Sync:    wal.SyncSet{Version: 1, Members: []string{"b", "c"}, K: k},
		}
		c := admin.ClusterStatus{
			Nodes: []admin.NodeStatus{{Node: "a", Error: "down"}, b, {Node: "c", Error: "down"}},
		}
		summarizeCluster(&c)
		if !strings.HasPrefix(c.AtRisk.Statement, want) {
			t.Errorf("k = %d: %s", k, c.AtRisk.Statement)
		}
	}
}

// stoppedAt returns a node that last saw a as the active, and LSN 2 as committed.
func stoppedAt(name string, end wal.LSN) admin.NodeStatus {
	return admin.NodeStatus{
		Node: name, Role: admin.RoleStandby, Voter: true, Epoch: 1, Holder: "a", Committed: 2,
		Durable: wal.Position{Epoch: 1, LSN: end},
		Sync:    wal.SyncSet{Version: 1, Members: []string{"b", "c"}, K: 1},
	}
}

func TestDataAtRiskNamesOnlyTheNewestLog(t *testing.T) {
	c := admin.ClusterStatus{Nodes: []admin.NodeStatus{
		{Node: "a", Error: "down"}, stoppedAt("b", 2), stoppedAt("c", 3),
	}}
	if summarizeCluster(&c); strings.Join(c.AtRisk.Lossless, " ") != "c" {
		t.Errorf("%+v", c.AtRisk)
	}
}

// The holder of an epoch may be behind, if its promotion failed before it fetched the log.
func TestForecastRemovesDoubt(t *testing.T) {
	for want, able := range map[string][]string{"unknown": nil, "none known": {"a"}} {
		c := admin.ClusterStatus{Nodes: []admin.NodeStatus{{Node: "b", Error: "down"}}}
		summarizeCluster(&c)
		if ApplyForecast(&c, able); !strings.HasPrefix(c.AtRisk.Statement, want) {
			t.Errorf("able %q: %s", able, c.AtRisk.Statement)
		}
	}
}

// Only a shared token tells a former active that nobody was promoted while it was down.
func TestDataAtRiskOfFormerActiveAlone(t *testing.T) {
	for shared, want := range map[bool]string{false: "unknown", true: "none known"} {
		c := admin.ClusterStatus{Nodes: []admin.NodeStatus{
			stoppedAt("a", 2), {Node: "b", Error: "down"}, {Node: "c", Error: "down"},
		}}
		summarizeCluster(&c)
		ApplyToken(&c, failover.TakeoverInput{Shared: shared, Token: failover.Record{Epoch: 1}})
		if !strings.HasPrefix(c.AtRisk.Statement, want) {
			t.Errorf("shared %t: %s", shared, c.AtRisk.Statement)
		}
	}
}
