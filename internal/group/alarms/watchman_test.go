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
type watch struct {
	*Watchman
	t       *testing.T
	journal *events.Log
}

func newWatch(t *testing.T, name string) *watch {
	t.Helper()
	journal, err := events.Open(events.Options{FS: vfs.NewMem(), Dir: "events", Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	w := NewWatchman(name, New(journal), nil, nil, nil)
	w.seen = map[string]time.Time{}
	return &watch{t: t, journal: journal, Watchman: w}
}

// reports lists the reported alarms, prefixed with "+" when raised and "-" when cleared.
func (w *watch) said() (all []string) {
	lines, _ := w.journal.Since(0, 0)
	for _, e := range lines {
		switch e.Kind {
		case events.Alarm:
			all = append(all, "+"+e.Text("alarm"))
		case events.Cleared:
			all = append(all, "-"+e.Text("alarm"))
		}
	}
	return all
}

func (w *watch) sees(at int, told []string, raised ...string) {
	st := admin.ClusterStatus{Nodes: []admin.NodeStatus{
		{Node: "a", Watch: &admin.Watch{Told: told}}, {Node: "b", Watch: &admin.Watch{Told: w.alarms.Told()}}, {Node: "c", Error: "gone"},
	}}
	if w.node == "a" {
		st.Nodes[0].Watch.Told = w.alarms.Told()
	}
	for _, name := range raised {
		st.Raise(name, fmt.Sprintf("%s at %d", name, at))
	}
	w.look(st, time.Unix(int64(at), 0))
}

// One node reports a cluster-wide alarm once after it has persisted and once when it is resolved.
// All nodes count it. If the reporting node fails, another node reports the alarm again, and also
// its end.
func TestWatchman(t *testing.T) {
	t.Parallel()
	a, b := newWatch(t, "a"), newWatch(t, "b")
	step := func(at int, wantA, wantB []string, count int, raised ...string) {
		t.Helper()
		a.sees(at, nil, raised...)
		b.sees(at, a.alarms.Told(), raised...)
		if gotA, gotB := a.said(), b.said(); !slices.Equal(gotA, wantA) || !slices.Equal(gotB, wantB) {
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
	st := admin.ClusterStatus{Nodes: []admin.NodeStatus{{Node: "a", Error: "gone"}, {Node: "b", Watch: &admin.Watch{}}}}
	st.Raise("long", "still")
	b.look(st, time.Unix(10, 0))
	step(11, []string{"+long"}, []string{"+long"}, 1, "long")
	step(12, []string{"+long", "-long"}, []string{"+long", "-long"}, 0)
}

// A node with an alarm hook is preferred over the active. Versions without a cluster monitor are
// never chosen.
func TestTeller(t *testing.T) {
	t.Parallel()
	st := admin.ClusterStatus{Active: "c", Nodes: []admin.NodeStatus{{Node: "a"}, {Node: "b", Watch: &admin.Watch{}}, {Node: "c", Watch: &admin.Watch{}}, {Node: "w", Watch: &admin.Watch{Hook: true}}}}
	for _, want := range []string{"w", "c", "b", ""} {
		if got := teller(st); got != want {
			t.Fatalf("%q tells, want %q: %+v", got, want, st)
		}
		for i := range st.Nodes {
			if st.Nodes[i].Node == want {
				st.Nodes[i].Error = "gone"
			}
		}
	}
}
