package api

import (
	"testing"
	"time"

	"repld/internal/base/latency"
	"repld/internal/operate/admin"
	"repld/wal"
)

func TestLoadHistory(t *testing.T) {
	var h LoadHistory
	now := time.Unix(1000, 0)
	node := func(name, role string, commands uint64, committed wal.LSN) admin.NodeStatus {
		return admin.NodeStatus{Node: name, Role: role, Committed: committed, Load: &admin.NodeLoad{Commands: commands}}
	}
	record := func(after time.Duration, nodes ...admin.NodeStatus) *admin.LoadRates {
		now = now.Add(after)
		h.Record(admin.ClusterStatus{Time: now, Nodes: nodes})
		points := h.Points()
		return points[len(points)-1].Rates
	}
	const a, s, period = admin.RoleActive, admin.RoleStandby, 10 * time.Second
	restarted := node("b", s, 5000, 900)
	restarted.Started = now
	serves := node("b", s, 0, 0)
	serves.Load.WriteLatency[3] = 50
	for _, step := range []struct {
		name  string
		nodes []admin.NodeStatus
		want  *admin.LoadRates
	}{
		{"first point", []admin.NodeStatus{node("a", a, 1000, 100), node("b", s, 0, 0)}, nil},
		{"both nodes", []admin.NodeStatus{node("a", a, 1500, 300), node("b", s, 100, 300)}, &admin.LoadRates{Commands: 50, Records: 20}},
		{"reset, restart", []admin.NodeStatus{node("a", a, 7, 400), restarted}, &admin.LoadRates{Records: 10}},
		{"no answer", []admin.NodeStatus{{Node: "a", Error: "down"}, {Node: "b", Error: "down"}}, nil},
		{"answers again", []admin.NodeStatus{node("a", a, 1e6, 1e6)}, nil},
		{"a standby returns", []admin.NodeStatus{node("b", s, 0, 0)}, nil},
		{"its clients", []admin.NodeStatus{serves}, &admin.LoadRates{WriteLatency: latency.Buckets{3: 5}}},
	} {
		if got := record(period, step.nodes...); (got == nil) != (step.want == nil) || got != nil && *got != *step.want {
			t.Errorf("%s: got %+v, want %+v", step.name, got, step.want)
		}
	}
	for range 10_000 {
		record(100*time.Millisecond, node("a", a, 0, 0))
	}
	if n, want := len(h.Points()), int(loadWindow/minLoadInterval)+1; n != want {
		t.Errorf("%d points after a flood of requests, want %d", n, want)
	}
}
