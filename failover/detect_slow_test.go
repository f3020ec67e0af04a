package failover

import (
	"strings"
	"testing"

	"repld/wal"
)

// R34, R36
func TestOnlyFarSlowerActiveHandsOver(t *testing.T) {
	nodes := []string{"a", "b", "c"}
	prefersB := func(o *DetectorOptions) { o.Preferred, o.TakeBack = "b", 1e9 }
	for _, c := range []struct {
		name     string
		ms       [3]Mono // the sync time of each node; a is the active
		recovers bool    // a has a fast sync every 15 s
		drained  string
		wasSlow  bool // b was a slow active before
		tune     func(*DetectorOptions)
		want     string
	}{
		{name: "a slow active", ms: [3]Mono{1000, 2, 2}, want: "b"},
		{name: "slow at times", ms: [3]Mono{1000, 2, 2}, recovers: true},
		{name: "equally slow", ms: [3]Mono{1000, 900, 800}},
		{name: "somewhat slower", ms: [3]Mono{300, 40, 40}},
		{name: "slower, but fast", ms: [3]Mono{100, 1, 1}},
		{name: "commits need another slow disk", ms: [3]Mono{1000, 2, 1000}},
		{name: "standbys of an older release", ms: [3]Mono{1000, 0, 0}},
		{name: "commits need all", ms: [3]Mono{1000, 2, 2},
			tune: func(o *DetectorOptions) { o.SyncK = 2 }},
		{name: "off", ms: [3]Mono{1000, 2, 2}, tune: func(o *DetectorOptions) { o.SlowAfter = 0 }},
		{name: "no failback to a slower disk", ms: [3]Mono{2, 150, 2}, tune: prefersB},
		{name: "commits need a drained node", ms: [3]Mono{1000, 2, 2}, drained: "b"},
		{name: "no failback to a slow active", ms: [3]Mono{2, 2, 2}, tune: prefersB, wasSlow: true},
		{name: "slow like its predecessor", ms: [3]Mono{1000, 2, 2}, wasSlow: true},
		{name: "failback among equals", ms: [3]Mono{300, 300, 300}, tune: prefersB, want: "b"},
	} {
		o := DetectorOptions{
			Node: "a", Nodes: nodes, Automatic: true, Interval: 1e9, Suspect: 5e9, SlowAfter: 20e9,
		}
		if c.tune != nil {
			c.tune(&o)
		}
		d, got := NewDetector(o), ""
		for second := range Mono(60) {
			events := []DetectorEvent{Clock{second * 1e9}}
			for i, n := range nodes {
				b := Beat{
					Node: n, Role: RoleStandby, Epoch: 1, Holder: "a",
					Sync: wal.SyncSet{Members: nodes[1:], K: 1}, Linked: without(nodes, []string{n}),
				}
				b.SetCondition(Condition{SyncTime: c.ms[i] * 1e6, Stopping: n == c.drained})
				if c.wasSlow && n == "b" && second == 0 {
					b.Role = RoleActive
					b.SetCondition(Condition{SyncTime: 1e9})
				}
				if n != "a" {
					events = append(events, BeatHeard{b})
					continue
				}
				b.Role = RoleActive
				if (c.recovers && second%15 == 0) || (c.wasSlow && second == 0) {
					b.SetCondition(Condition{SyncTime: 1e6})
				}
				events = append(events, SelfChanged{Self{Beat: b}})
			}
			for _, event := range events {
				for _, action := range d.Step(event) {
					if h, ok := action.(HandOverTo); ok {
						got = h.Node
					}
				}
			}
		}
		if got != c.want {
			t.Errorf("%s: hands over to %q, want %q", c.name, got, c.want)
		}
	}
}

// R36: the role stays for as long as the slowness lasts, but a later one is judged again.
func TestLoadIsBlamedUntilActiveHasBeenFast(t *testing.T) {
	d := NewDetector(DetectorOptions{
		Node: "a", Nodes: []string{"a", "b"}, Interval: helpedAfter, SlowAfter: 1,
	})
	report := func(node string, role Role, syncTime Mono) {
		b := Beat{Node: node, Role: role}
		b.SetCondition(Condition{SyncTime: syncTime})
		if node == "a" {
			d.Step(SelfChanged{Self{Beat: b}})
		} else {
			d.Step(BeatHeard{b})
		}
	}
	report("a", RoleStandby, 1e6)
	report("b", RoleActive, 1e9)
	now := Mono(1)
	d.Step(Clock{now})
	for i, step := range []struct {
		a, b, lasts Mono
		want        string
	}{
		{1e9, 1e9, 1, ""}, // the disk of b is slow without the load too
		{1e9, 1e6, helpedAfter / 2, "b"},
		{1e9, 1e6, helpedAfter * 3 / 4, "b"},
		{1e6, 1e6, helpedAfter, ""},
		{1e9, 1e6, 1, ""},
	} {
		report("b", RoleStandby, step.b)
		report("a", RoleActive, step.a)
		now += step.lasts
		d.Step(Clock{now})
		if got := d.SlowPredecessor(); got != step.want {
			t.Errorf("step %d: the predecessor is %q, want %q", i, got, step.want)
		}
	}
	for stayedSlow, want := range map[Mono]string{settleTime / 2: "b", settleTime: ""} {
		report("a", RoleStandby, 1e6)
		report("b", RoleActive, 1e9)
		report("a", RoleActive, 1e6)
		now += stayedSlow
		d.Step(Clock{now})
		report("b", RoleStandby, 1e9)
		report("b", RoleStandby, 1e6)
		report("a", RoleActive, 1e9)
		if got := d.SlowPredecessor(); got != want {
			t.Errorf("b stayed slow for %d ms: the predecessor is %q", stayedSlow.Milliseconds(), got)
		}
	}
}

// R34
func TestActiveAwaitsLeaseFromSlowVoter(t *testing.T) {
	d := NewDetector(DetectorOptions{Node: "a", Nodes: []string{"a", "b"}, StepDown: 5e9, SyncK: 1})
	slow := Condition{SyncTime: 2e9}
	d.peers["b"].beat.SetCondition(slow)
	if got := d.stepDownAfter(); got < 30e9 || slow.checkDisk("b") == nil {
		t.Errorf("the active waits for %d ms, or a forecast counts on b", got.Milliseconds())
	}
	d.peers["b"].suspected = true
	if got := d.stepDownAfter(); got != 5e9 {
		t.Errorf("the active waits %d ms for a silent voter", got.Milliseconds())
	}
}

func TestBackoffNamesPromotionWithoutStandby(t *testing.T) {
	d := NewDetector(DetectorOptions{Node: "a", Nodes: []string{"a", "b"}, SyncK: 1})
	d.peers["b"].suspected = true
	if got := d.describeBackoff(); !strings.HasSuffix(got, "replctl promote a --sync 0") {
		t.Error(got)
	}
}

func TestFailedAttemptsCountForBackoff(t *testing.T) {
	d := NewDetector(DetectorOptions{Node: "a", Nodes: []string{"a", "b"}, Backoff: 30e9})
	d.election.promoting = true
	for epoch := range wal.Epoch(backoffThreshold + 1) {
		for _, role := range []Role{RoleCandidate, RoleStandby, RoleCandidate} {
			d.Step(SelfChanged{Self{Beat: Beat{Node: "a", Holder: "a", Epoch: epoch + 1, Role: role}}})
			d.Step(Clock{Mono(epoch)})
		}
	}
	if d.backoff() == 0 {
		t.Errorf("%d attempts were counted", len(d.failovers))
	}
}
