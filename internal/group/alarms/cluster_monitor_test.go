package alarms

import (
	"fmt"
	"log/slog"
	"slices"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/internal/operate/admin"
	"repld/internal/operate/events"
)

// testMonitor drives one node's ClusterMonitor and records what it reports.
type testMonitor struct {
	*ClusterMonitor
	t       *testing.T
	journal *events.Log
}

func newTestMonitor(t *testing.T, name string) *testMonitor {
	t.Helper()
	journal, err := events.Open(events.Options{FS: vfs.NewMem(), Dir: "events", Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	w := NewClusterMonitor(name, New(journal), nil, nil, nil)
	w.pending = map[string]time.Time{}
	return &testMonitor{t: t, journal: journal, ClusterMonitor: w}
}

// reports lists the reported alarms, prefixed with "+" when raised and "-" when cleared.
func (w *testMonitor) reports() (all []string) {
	lines, _ := w.journal.Since(0, 0)
	for _, e := range lines {
		switch e.Kind {
		case events.Alarm:
			all = append(all, "+"+e.AttrText("alarm"))
		case events.Cleared:
			all = append(all, "-"+e.AttrText("alarm"))
		default:
		}
	}
	return all
}

func (w *testMonitor) observe(at int, told []string, raised ...string) {
	st := admin.ClusterStatus{Nodes: []admin.NodeStatus{
		{Node: "a", Monitor: &admin.AlarmMonitorStatus{Reported: told}}, {Node: "b", Monitor: &admin.AlarmMonitorStatus{Reported: w.alarms.ReportedClusterAlarms()}}, {Node: "c", Error: "gone"},
	}}
	if w.node == "a" {
		st.Nodes[0].Monitor.Reported = w.alarms.ReportedClusterAlarms()
	}
	for _, name := range raised {
		st.RaiseAlarm(name, fmt.Sprintf("%s at %d", name, at))
	}
	w.check(st, time.Unix(int64(at), 0))
}

// One node reports a cluster-wide alarm once after it has persisted and once when it is resolved.
// All nodes count it. If the reporting node fails, another node reports the alarm again, and also
// its end.
func TestClusterMonitor(t *testing.T) {
	t.Parallel()
	a, b := newTestMonitor(t, "a"), newTestMonitor(t, "b")
	step := func(at int, wantA, wantB []string, count int, raised ...string) {
		t.Helper()
		a.observe(at, nil, raised...)
		b.observe(at, a.alarms.ReportedClusterAlarms(), raised...)
		if gotA, gotB := a.reports(), b.reports(); !slices.Equal(gotA, wantA) || !slices.Equal(gotB, wantB) {
			t.Fatalf("after %d s a told %v and b %v, want %v and %v", at, gotA, gotB, wantA, wantB)
		}
		if a.alarms.Count() != count || b.alarms.Count() != count {
			t.Fatalf("after %d s a counts %d alarms and b %d, want %d", at, a.alarms.Count(), b.alarms.Count(), count)
		}
	}
	step(0, nil, nil, 0, "short")
	step(1, nil, nil, 0)
	step(2, nil, nil, 0, "long")
	step(6, []string{"+long"}, nil, 1, "long")
	step(9, []string{"+long"}, nil, 1, "long")
	// From b's point of view, a fails and returns before the alarm is resolved.
	st := admin.ClusterStatus{Nodes: []admin.NodeStatus{{Node: "a", Error: "gone"}, {Node: "b", Monitor: &admin.AlarmMonitorStatus{}}}}
	st.RaiseAlarm("long", "still")
	b.check(st, time.Unix(10, 0))
	step(11, []string{"+long"}, []string{"+long"}, 1, "long")
	step(12, []string{"+long", "-long"}, []string{"+long", "-long"}, 0)
}

// A node with an alarm hook is preferred over the active. Versions without a cluster monitor are
// never chosen.
func TestChooseReporter(t *testing.T) {
	t.Parallel()
	st := admin.ClusterStatus{Active: "c", Nodes: []admin.NodeStatus{{Node: "a"}, {Node: "b", Monitor: &admin.AlarmMonitorStatus{}}, {Node: "c", Monitor: &admin.AlarmMonitorStatus{}}, {Node: "w", Monitor: &admin.AlarmMonitorStatus{Hook: true}}}}
	for _, want := range []string{"w", "c", "b", ""} {
		if got := chooseReporter(st); got != want {
			t.Fatalf("%q tells, want %q: %+v", got, want, st)
		}
		for i := range st.Nodes {
			if st.Nodes[i].Node == want {
				st.Nodes[i].Error = "gone"
			}
		}
	}
}
