package failover

import (
	"slices"
	"testing"

	"repld/wal"
)

// R12, R35: a copy advances while its work or its log grows. One that keeps starting over does not.
func TestCopyTracker(t *testing.T) {
	for name, c := range map[string]struct {
		work []int64
		want string // + for each heartbeat that shows progress
	}{
		"it advances":                   {[]int64{5, 6, 7}, "-++"},
		"it stalls":                     {[]int64{0, 6, 6, 6}, "-+--"},
		"it resumes":                    {[]int64{0, 9, 0, 3, 6, 10}, "-+-+++"},
		"it keeps failing at one place": {[]int64{0, 5, 0, 5, 0, 5, 0, 5, 0, 5, 0, 5}, "-+-+-+-+----"},
		"it gets further each time":     {[]int64{0, 1, 0, 2, 0, 3, 0, 4, 0, 5, 0, 6}, "-+-+-+-+-+-+"},
	} {
		var tracker copyTracker
		got := ""
		for _, work := range c.work {
			sign := "-"
			if tracker.observe(Beat{Reported: &Condition{Copy: CopyProgress{Work: work}}}) {
				sign = "+"
			}
			got += sign
		}
		if got != c.want {
			t.Errorf("%s: got %s, want %s", name, got, c.want)
		}
	}
}

// R35: the log of a node counts as progress only in the epoch that waits for it.
func TestCatchUpTrackerFollowsItsEpoch(t *testing.T) {
	for epoch, want := range map[wal.Epoch]bool{4: true, 3: false} {
		tracker := newCatchUpTracker(4, []string{"b", "c"})
		observe := func(lsn wal.LSN) (bool, string) {
			return tracker.observe(map[string]Beat{
				"b": {Epoch: epoch, Position: wal.Position{Epoch: 3, LSN: lsn}},
				"c": {Epoch: 4, Position: wal.Position{Epoch: 4, LSN: 9}},
			})
		}
		observe(1)
		if advanced, text := observe(2); advanced != want || (want && text != "b is at LSN 2 of 9") {
			t.Errorf("b in epoch %d: advanced = %t, %q", epoch, advanced, text)
		}
	}
}

// trio returns three data nodes with k = 1 that have caught up. Node a holds epoch 3.
func trio() TakeoverInput {
	p := TakeoverInput{Without: "a", Nodes: []string{"a", "b", "c"}, Shared: true, Voted: true, Stands: map[string]FailoverStatus{}}
	set := wal.SyncSet{Version: 1, Members: []string{"b", "c"}, K: 1}
	p.Token = Record{Epoch: 3, Holder: "a", Sync: set, Rev: 4}
	for _, n := range p.Nodes {
		p.Answers = append(p.Answers, Answer{
			Node: n, Reachable: true, Role: RoleStandby, Epoch: 3, Holder: "a", Sync: set, Voter: true,
			Position: wal.Position{Epoch: 3, LSN: 90, Hash: 7}, LogStart: 50,
		})
		p.Stands[n] = FailoverStatus{Automatic: true, Next: wal.SyncSet{Members: without(p.Nodes, []string{n}), K: 1}}
	}
	return p
}

// R18, R30, R41: the forecast names a copy that a failover would wait for. Once the active is gone,
// the remedies do too, and serving with one copy is the last of them.
func TestForecastNamesCatchUp(t *testing.T) {
	endsAt := func(p *TakeoverInput, lsn wal.LSN) {
		p.Answers[1].Position, p.Answers[1].LogStart = wal.Position{Epoch: 3, LSN: lsn}, 0
	}
	waits := func(p *TakeoverInput, node string) {
		s := p.Stands[node]
		s.CatchingUp = true
		p.Stands[node] = s
	}
	for name, c := range map[string]struct {
		change func(*TakeoverInput)
		want   string
	}{
		"all have caught up":      {func(*TakeoverInput) {}, ""},
		"b lacks a few records":   {func(p *TakeoverInput) { endsAt(p, 50) }, ""},
		"the log has passed b":    {func(p *TakeoverInput) { endsAt(p, 49) }, "b is at LSN 49 of 90"},
		"c waits for b's records": {func(p *TakeoverInput) { endsAt(p, 50); waits(p, "c") }, "b is at LSN 50 of 90"},
		"b waits for c's records": {func(p *TakeoverInput) { endsAt(p, 50); waits(p, "b") }, "b is at LSN 50 of 90"},
		"b has no state":          {func(p *TakeoverInput) { p.Answers[1].Stateless = "damaged" }, "b is at LSN 90 of 90"},
		"b is being seeded": {
			func(p *TakeoverInput) {
				p.Answers[1].SetCondition(Condition{Copy: CopyProgress{Seeding: true, Received: 1 << 20, Total: 4 << 30}})
			},
			"b has received 1.0 MiB of a snapshot of 4.0 GiB",
		},
	} {
		p := trio()
		c.change(&p)
		var wantRemedies []string
		wait := TakeOver(p).CatchUp
		if c.want != "" {
			wantRemedies = []string{
				"wait until b has caught up (" + c.want + ")", "start or reconnect a",
				"to serve now, with fewer copies of new writes until then: replctl promote c --sync 0",
			}
		}
		if (wait == nil) != (c.want == "") || (wait != nil && wait.Progress != c.want) {
			t.Errorf("%s: the forecast waits for %v, want %q", name, wait, c.want)
		}
		p.Without, p.Answers[0] = "", Answer{Node: "a"}
		if got := Remedies(p); !slices.Equal(got, wantRemedies) {
			t.Errorf("%s: the remedies are %q, want %q", name, got, wantRemedies)
		}
	}
}

// R30: a standby with a full disk would not catch up, so no remedy waits for it.
func TestFullStandbyIsNotAwaited(t *testing.T) {
	p := trio()
	p.Without, p.Answers[0] = "", Answer{Node: "a"}
	p.Answers[1].Position.LSN = 49
	p.Answers[1].SetCondition(Condition{Full: true})
	want := []string{"start or reconnect a", "free disk space on b", "replctl promote c --sync 0"}
	if got := Remedies(p); !slices.Equal(got, want) {
		t.Errorf("the remedies are %q, want %q", got, want)
	}
}

// R41: a node that has a standby with a complete copy needs no lower k to end the wait of another.
func TestRemedyKeepsTwoCopiesIfItCan(t *testing.T) {
	p := trio()
	p.Without, p.Answers[1].Position.LSN = "", 49
	p.Stands["b"] = FailoverStatus{Automatic: true, Next: p.Stands["b"].Next, CatchingUp: true}
	if got := Remedies(p); len(got) != 2 || got[1] != "to serve now: replctl promote a" {
		t.Errorf("the remedies are %q", got)
	}
}
