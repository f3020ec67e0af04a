package sharding

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/internal/group/alarms"
	"repld/internal/operate/admin"
	"repld/internal/operate/events"
	"repld/test/support/bubble"
	"repld/wal"
)

// parseReport returns a report of g1 from text such as "c: old 7 a a:offline b:offline c". That is
// the reporting node, the history, the epoch, its holder, and the members. The holder is open if it
// reports itself, unless it has the flag closed.
func parseReport(text string) (from Endpoint, r report) {
	words := strings.Fields(text)
	node := strings.TrimSuffix(words[0], ":")
	var epoch uint64
	_, _ = fmt.Sscan(words[2], &epoch) // the texts are constants
	r.MembersEpoch = wal.Epoch(epoch)
	r.Group, r.State, r.History, r.Epoch, r.Active = "g1", admin.SlotsServing, words[1], wal.Epoch(epoch), words[3]
	for _, word := range words[4:] {
		name, flag, _ := strings.Cut(word, ":")
		m := admin.GroupMember{
			Node: name, Addr: name, Client: name + ":1", Stage: admin.StageMember, Online: flag != "offline",
			Loading: flag == "loading", Lagged: flag == "lagged", StandbyReads: flag == "reads",
		}
		if flag == admin.StageJoining {
			m.Stage = flag
		}
		if name == node && name == r.Active {
			r.Open, r.Lapsed = flag != "closed", flag == "lapsed"
		}
		r.Follows = r.Follows || name == node && flag == "follows"
		r.Members = append(r.Members, m)
	}
	return Endpoint{node, node}, r
}

// setReports replaces all that d has heard.
func setReports(d *Directory, texts ...string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	clear(d.mu.polled)
	clear(d.mu.local)
	for _, text := range texts {
		if from, r := parseReport(text); from == d.o.Self {
			d.mu.local[r.Group] = r
		} else {
			d.mu.polled[from] = pollResult{Groups: map[string]report{r.Group: r}}
		}
	}
	d.rebuildLocked()
}

// describeG1 returns the master and then the replicas, with their health.
func describeG1(d *Directory) string {
	var nodes []string
	s := d.Map().Group("g1")
	if s.Master == nil {
		nodes = append(nodes, "none")
	}
	for _, n := range s.Nodes() {
		nodes = append(nodes, strings.TrimSuffix(n.Name+":"+string(n.Health), ":online"))
	}
	return strings.Join(nodes, " ")
}

// R25, R23: what node c tells its clients.
func TestSlotMap(t *testing.T) {
	for name, x := range map[string]struct{ reports, want string }{
		"healthy":              {"a: h 1 a a b c, c: h 1 a a b c", "a b c"},
		"failover":             {"c: h 1 a a:offline b c", "b a:fail c"},
		"failover to a copy":   {"c: h 1 a a:offline b:loading c", "c a:fail b:loading"},
		"switchover":           {"c: h 2 b a b c", "b a c"},
		"cut-off standby":      {"c: h 1 a a:offline b:offline c", "a:fail b:fail c:loading"},
		"with standby reads":   {"c: h 1 a a:offline b:offline c:reads", "a:fail b:fail c"},
		"cut-off active":       {"c: h 1 c a:offline b:offline c:lapsed", "a:fail b:fail c:loading"},
		"after stepping down":  {"c: h 1 c a:offline b:offline c:closed", "a:fail b:fail c:loading"},
		"the majority's view":  {"d: h 1 a a:offline b:offline d, b: h 1 a a b d:offline", "a b d:fail"},
		"active of a pair":     {"c: h 1 c b:offline c:lapsed", "c b:fail"},
		"standby of a pair":    {"c: h 1 b b:offline c", "b:fail c:loading"},
		"seeding and lagged":   {"a: h 1 a a b:lagged c d:joining", "a c d:loading"},
		"a higher epoch":       {"a: h 1 a a b c, b: h 2 b a b c", "b a c"},
		"of another history":   {"a: new 2 a a b c, e: old 9 e d:offline e:closed f:offline", "a b c"},
		"during its failover":  {"b: new 2 a a:offline b c, e: old 9 e d:offline e:closed f:offline", "b a:fail c"},
		"against two old ones": {"a: new 2 a a b c, e: old 9 d d:offline e f, f: old 9 d d:offline e f", "a b c"},
	} {
		d := NewDirectory(twoGroupOptions("c"))
		setReports(d, strings.Split(x.reports, ",")...)
		if got := describeG1(d); got != x.want {
			t.Errorf("%s: got %s, want %s", name, got, x.want)
		}
	}
}

// While a group cannot serve, a node keeps the history and the members that it has followed.
func TestSlotMapKeepsItsHistory(t *testing.T) {
	d := NewDirectory(twoGroupOptions("x"))
	setReports(d, "a: new 2 a a b c")
	for _, x := range []struct{ reports, want string }{
		{"b: new 2 a a:offline b c:offline, c: old 9 d d:offline c f:offline", "a:fail b:loading c:fail"},
		{"e: old 9 d d:offline e f:offline", "a:fail b:fail c:fail"},
		{"e: new 1 d d:offline e f:offline", "a:fail b:fail c:fail"},
		{"e: new 3 d d:offline e f:offline", "d:fail e:loading f:fail"},
	} {
		setReports(d, strings.Split(x.reports, ",")...)
		if got := describeG1(d); got != x.want {
			t.Errorf("%s: got %s, want %s", x.reports, got, x.want)
		}
	}
}

// A node does not fall back on the members of a history that a restore has replaced.
func TestSlotMapForgetsReplacedHistory(t *testing.T) {
	d := NewDirectory(twoGroupOptions("x"))
	setReports(d, "a: old 9 a a b c")
	if err := d.MarkReplaced("g1", "old"); err != nil {
		t.Fatal(err)
	}
	if got := describeG1(d); got != "none" {
		t.Errorf("clients are sent to %s", got)
	}
}

// startReporter runs ReportOutages for a group until stop is called.
func startReporter(t *testing.T, d *Directory, group string) (_ *alarms.Registry, stop func()) {
	journal, err := events.Open(events.Options{FS: vfs.NewMem(), Dir: "events", Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	registry := alarms.New(journal)
	ctx, stop := context.WithCancel(t.Context())
	go func() { _ = d.ReportOutages(ctx, group, registry) }() // always returns nil
	return registry, stop
}

// A group is down once it has had no active for longer than a failover, even if no node runs it.
func TestOutage(t *testing.T) { bubble.Test(t, testOutage) }
func testOutage(t *testing.T) {
	o := twoGroupOptions("x")
	o.Groups[0].Detection = time.Second
	const failover = time.Second + promotionTime
	d := NewDirectory(o)
	other, _ := startReporter(t, d, "g2")
	reporter := other
	expectAfter := func(wait time.Duration, down bool, problem string) {
		t.Helper()
		time.Sleep(wait)
		bubble.Settle()
		g, alarm := d.Placement().Groups[0], reporter.Get(alarmShardDown+"g1")
		if d.Map().Group("g1").Down != down || g.Down() != down || (alarm != "") != down || !strings.Contains(alarm, problem) {
			t.Fatalf("want down %t with %q; got %+v and the alarm %q", down, problem, g, alarm)
		}
	}
	expectAfter(pendingGrace-1, false, "")
	expectAfter(1, true, "none of its data nodes answers; start them")
	setReports(d, "b: h 1 a a b:follows c") // only the link to the active is broken
	expectAfter(time.Hour, false, "")
	for problem, reports := range map[string][]string{
		"no active that can serve": {"b: h 1 a a:offline b c"},
		"a reaches no majority":    {"a: h 1 a a:lapsed b:offline c:offline"},
		"restore the group":        nil,
	} {
		setReports(d, "a: h 1 a a b c")
		expectAfter(time.Hour, false, "")
		setReports(d, reports...)
		expectAfter(failover-1, false, "")
		expectAfter(1, true, problem)
	}

	// A standby no longer attracts clients, since no failover is about to end.
	setReports(d, "b: h 1 a a:offline b c")
	if got, want := describeG1(d), "a:fail b:loading c:loading"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}

	// One group of a node has the alarm, preferably the one that is down.
	reporter, stop := startReporter(t, d, "g1")
	expectAfter(0, true, "")
	if slices.Contains(other.Names(), alarmShardDown+"g1") {
		t.Error("two groups have the alarm")
	}
	stop()
	reporter = other
	expectAfter(0, true, "")
}
