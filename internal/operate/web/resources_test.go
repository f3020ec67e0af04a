package web

import (
	"slices"
	"testing"
	"time"

	"repld/internal/base/membudget"
	"repld/internal/operate/admin"
)

func TestResourceRows(t *testing.T) {
	slow := admin.Timing{Count: 100, Seconds: 10}
	earlier := []admin.NodeStatus{{Node: "a", Fsyncs: slow, Commits: slow}, {Node: "b", Fsyncs: slow}}
	got := resourceRows([]admin.NodeStatus{
		{
			Node: "a", Version: "0.3.0 go1.26", StateBytes: 3 << 29, LogBytes: 64 << 20,
			DiskUsedBytes: 9 << 30, DiskFreeBytes: 1 << 30,
			Memory: membudget.Usage{Total: 512 << 20, Working: 200 << 20, Input: 20 << 20, Output: 30 << 20, Waiting: 2},
			Fsyncs: admin.Timing{Count: 1100, Seconds: 12}, Commits: slow,
		},
		{Node: "b", Started: time.Unix(1, 0), Fsyncs: admin.Timing{Count: 200, Seconds: 1}},
		{Node: "c", Error: "no answer"},
	}, earlier)
	memory := Memory{Warn, "25% of 200.0 MiB, 2 clients wait", 25, "512.0 MiB", "–", "50.0 MiB", "–", "–"}
	want := []Resources{
		{"a", Warn, "1.5 GiB", "64.0 MiB", "90% of 10.0 GiB", "2.00 ms", "100.00 ms", "0.3.0", memory, true, 90},
		{"b", OK, "–", "–", "–", "5.00 ms", "–", "–", Memory{}, true, 0}, // it has restarted
		{"c", OK, "–", "–", "–", "–", "–", "–", Memory{}, false, 0},
	}
	if !slices.Equal(got, want) {
		t.Errorf("got  %v\nwant %v", got, want)
	}
}
