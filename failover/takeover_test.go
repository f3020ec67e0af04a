package failover

import (
	"slices"
	"strings"
	"testing"

	"repld/wal"
)

// pair returns two data nodes and a witness, with k = 1 and policy shrink. Node a holds epoch 3,
// and b is caught up.
func pair() TakeoverInput {
	set := func(m string) wal.SyncSet { return wal.SyncSet{Version: 1, Members: []string{m}, K: 1} }
	data := func(name string) Answer {
		return Answer{Node: name, Reachable: true, Role: RoleStandby, Epoch: 3, Holder: "a", Sync: set("b"), Voter: true, Position: wal.Position{Epoch: 3, LSN: 9, Hash: 7}, Committed: 9}
	}
	return TakeoverInput{
		Without: "a", Nodes: []string{"a", "b"}, Witnesses: []string{"w"}, Shared: true, Voted: true,
		Token:   Record{Epoch: 3, Holder: "a", Sync: set("b"), Rev: 4},
		Answers: []Answer{data("a"), data("b"), {Node: "w", Reachable: true, Role: RoleWitness, Epoch: 3, Holder: "a", Blank: true}},
		Stands: map[string]FailoverStatus{
			"a": {Automatic: true, Shrink: true, Next: set("b")}, "b": {Automatic: true, Shrink: true, Next: set("a")}, "w": {Automatic: true},
		},
	}
}

// R18: anything that would block a failover is reported, with a fix, while the active is still
// alive.
func TestTakeOver(t *testing.T) {
	answer := func(p *TakeoverInput, node string) *Answer {
		return &p.Answers[slices.IndexFunc(p.Answers, func(a Answer) bool { return a.Node == node })]
	}
	set := func(p *TakeoverInput, node string, change func(*FailoverStatus)) {
		s := p.Stands[node]
		change(&s)
		p.Stands[node] = s
	}
	gone := func(p *TakeoverInput, node string) {
		*answer(p, node) = Answer{Node: node, Err: "no answer"}
		delete(p.Stands, node)
	}
	async := func(p *TakeoverInput) {
		p.Token.Sync, answer(p, "a").Sync, answer(p, "b").Sync = wal.SyncSet{Version: 2}, wal.SyncSet{Version: 2}, wal.SyncSet{Version: 2}
		set(p, "b", func(s *FailoverStatus) { s.Next.K = 0 })
	}
	for _, x := range []struct {
		name       string
		change     func(p *TakeoverInput)
		successors string // "" if no node would take over
		able       string
		why        string // part of the reason
	}{
		{"all is well", func(*TakeoverInput) {}, "b", "b", ""},
		{"the witness is down", func(p *TakeoverInput) { gone(p, "w") }, "", "", "1 of 3 voters left (b), 2 required; start w"},
		{"the witness has not been taken into the token log", func(p *TakeoverInput) { set(p, "w", func(s *FailoverStatus) { s.Voteless = "waiting" }) }, "", "", "required; w runs, but is waiting"},
		{"the first node of a new cluster", func(p *TakeoverInput) {
			gone(p, "b")
			gone(p, "w")
			set(p, "a", func(s *FailoverStatus) { s.Voteless = "waiting" })
			p.Without = ""
		}, "", "", "there is no quorum yet: a runs, but is waiting; start b, w"},
		{"the witness is down, the token elsewhere", func(p *TakeoverInput) { gone(p, "w"); p.Voted = false }, "", "b", "supported by 1 of 3 voters"},
		{"the standby is down", func(p *TakeoverInput) { gone(p, "b") }, "", "", "1 of 3 voters left"},
		{"the standby is down, the token elsewhere", func(p *TakeoverInput) { gone(p, "b"); p.Voted = false }, "", "", "b does not answer; start it"},
		{"the token's store is full", func(p *TakeoverInput) { set(p, "b", func(s *FailoverStatus) { s.Unwritten = "etcd is full" }) }, "", "", "b could not write the token: etcd is full"},
		{"the token does not answer", func(p *TakeoverInput) { p.Unread = "no leader" }, "", "", "cannot be read: no leader"},
		{"the active began as a manual one", func(p *TakeoverInput) { p.Members = &Members{Epoch: 3, Holder: "a"} }, "", "b", "replctl switchover"},
		{"a voter that was given up", func(p *TakeoverInput) { gone(p, "w"); p.Away = []string{"w"} }, "", "", "1 of 2 voters left (b), 2 required; start w"},
		{"a hook that is not there", func(p *TakeoverInput) { set(p, "b", func(s *FailoverStatus) { s.Unfit = "its hook" }) }, "", "", "b cannot be promoted: its hook"},
		{"one node is manual", func(p *TakeoverInput) { set(p, "b", func(s *FailoverStatus) { s.Automatic = false }) }, "", "b", "failover.mode is manual"},
		{"the witness is manual", func(p *TakeoverInput) { set(p, "w", func(s *FailoverStatus) { s.Automatic = false }) }, "", "b", "voting against: w (its failover.mode is manual)"},
		{"policy block", func(p *TakeoverInput) { set(p, "b", func(s *FailoverStatus) { s.Shrink = false }) }, "", "b",
			"turn the witness into a data node (docs/operating/witness.md), or accept one " +
				"copy while a data node is down with sync.policy: shrink"},
		{"a standby that is held", func(p *TakeoverInput) { answer(p, "b").Held = true }, "", "", "replctl release"},
		{"a blank standby", func(p *TakeoverInput) { answer(p, "b").Blank, answer(p, "b").Position = true, wal.Position{} }, "", "", "b has no data"},
		{"a standby that misses something", func(p *TakeoverInput) { answer(p, "b").Voter = false }, "", "", "promoting b could lose"},
		{"a full disk", func(p *TakeoverInput) { set(p, "b", func(s *FailoverStatus) { s.Full = true }) }, "", "b", "its disk is full"},
		{"asynchronous", async, "", "", "promoting b could lose acknowledged writes"},
		{"asynchronous, with consent", func(p *TakeoverInput) { async(p); set(p, "b", func(s *FailoverStatus) { s.Consents = "2 records" }) }, "b", "", ""},
		{"the witness answers too late", lateWitness, "", "b", "w answers b after 450 ms, which is too late for a vote; shorten"},
		{"the witness is too late for the survey", func(p *TakeoverInput) { lateWitness(p); gone(p, "w") }, "", "", "2 required: w answers a after 450 ms"},
		{"a lagged standby alone", func(p *TakeoverInput) { set(p, "b", func(s *FailoverStatus) { s.Lagged = true }) }, "b", "b", ""},
	} {
		p := pair()
		x.change(&p)
		o := TakeOver(p)
		checkRefusals(t, o.Refusals, o.Why)
		why := strings.Join(o.Why, "; ")
		if strings.Join(o.Heirs, " ") != x.successors || strings.Join(o.Able, " ") != x.able || !o.Meant || !strings.Contains(why, x.why) || (why == "") != (x.successors != "") {
			t.Errorf("%s: successors %v, able %v, meant %v, because %q", x.name, o.Heirs, o.Able, o.Meant, why)
		}
	}
	p := pair()
	set(&p, "w", func(s *FailoverStatus) { s.Paused = true })
	if o := TakeOver(p); o.Meant {
		t.Errorf("a node is to take over while that is paused: %+v", o)
	}
	for n := range p.Stands {
		set(&p, n, func(s *FailoverStatus) { s.Automatic, s.Paused = false, false })
	}
	if o := TakeOver(p); o.Meant || !slices.Equal(o.Able, []string{"b"}) {
		t.Errorf("all wait for a person: %+v", o)
	}
}
