package group

import (
	"strings"
	"testing"

	"repld/failover"
	"repld/internal/operate/admin"
	"repld/wal"
)

func TestRestoreIsOfferedOnlyIfEveryDataNodeIsEmpty(t *testing.T) {
	for _, c := range []struct {
		b    failover.Answer
		want bool
	}{
		{failover.Answer{Node: "b", Reachable: true, Blank: true}, true},
		{failover.Answer{Node: "b", Reachable: true}, false},
		{failover.Answer{Node: "b"}, false},
	} {
		a := failover.Answer{Node: "a", Reachable: true, Blank: true, Earlier: archivedDataFact}
		p := failover.TakeoverInput{Nodes: []string{"a", "b"}, Answers: []failover.Answer{a, c.b, {Node: "w"}}}
		got := withRestore([]string{"start w", "give up"}, p)
		if strings.Contains(got[1], "replctl restore") != c.want {
			t.Errorf("%+v: %q", c.b, got)
		}
	}
}

// R18: b believes that it is the synchronous standby of a, which is down.
func TestDataAtRiskFollowsTheToken(t *testing.T) {
	full, shrunk := wal.SyncSet{Version: 7, Members: []string{"b"}, K: 1}, wal.SyncSet{Version: 8}
	for name, c := range map[string]struct {
		token    failover.Record
		unread   string
		wantK    int
		lossless bool
	}{
		"confirmed":   {token: failover.Record{Epoch: 6, Sync: full}, wantK: 1, lossless: true},
		"shrunk":      {token: failover.Record{Epoch: 6, Sync: shrunk}},
		"later epoch": {token: failover.Record{Epoch: 7, Sync: shrunk}, wantK: 1},
		"unreadable":  {unread: "no quorum", wantK: 1},
	} {
		status := admin.ClusterStatus{Epoch: 6, Sync: full, Nodes: []admin.NodeStatus{
			{Node: "a", Error: "down"},
			{Node: "b", Voter: true, Epoch: 6, Holder: "a", Durable: wal.Position{Epoch: 6}},
		}}
		AddTakeoverForecast(&status, failover.TakeoverInput{
			Nodes: []string{"a", "b"}, Token: c.token, Unread: c.unread,
		})
		risk := status.AtRisk
		if status.Sync.K != c.wantK || (len(risk.Lossless) == 1) != c.lossless ||
			strings.HasPrefix(risk.Statement, "unknown") == c.lossless {
			t.Errorf("%s: sync set %v, %+v", name, status.Sync, risk)
		}
	}
}
