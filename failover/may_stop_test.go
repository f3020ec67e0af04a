package failover

import (
	"slices"
	"strings"
	"testing"

	"repld/wal"
)

// healthyGroup returns the input for caught-up data nodes with k = 1, of which a is the active. A
// pair has the policy shrink. w, if it is among the nodes, is a witness.
func healthyGroup(nodes string) StopInput {
	all := strings.Fields(nodes)
	data := without(all, []string{"w"})
	set := func(active string) wal.SyncSet {
		return wal.SyncSet{Version: 1, Members: without(data, []string{active}), K: 1}
	}
	p := StopInput{Active: "a", Epoch: 3, Lags: map[string]wal.LSN{}, TakeoverInput: TakeoverInput{
		Nodes: data, Witnesses: without(all, data), Shared: true, Voted: true, Stands: map[string]FailoverStatus{},
		Token:   Record{Epoch: 3, Holder: "a", Sync: set("a"), Rev: 4},
		Members: &Members{Epoch: 3, Holder: "a", Voters: all, Leased: true},
	}}
	for _, n := range all {
		a := Answer{Node: n, Reachable: true, Role: RoleStandby, Epoch: 3, Holder: "a", Sync: set("a"), Voter: true, Position: wal.Position{Epoch: 3, LSN: 9, Hash: 7}, Committed: 9}
		switch n {
		case "a":
			a.Role = RoleActive
		case "w":
			a = Answer{Node: n, Reachable: true, Role: RoleWitness, Epoch: 3, Holder: "a", Blank: true}
		default:
			p.Lags[n] = 0
		}
		p.Answers, p.Stands[n] = append(p.Answers, a), FailoverStatus{Automatic: true, Shrink: len(data) == 2, Next: set(n)}
	}
	return p
}

// R18: a node may stop only if the nodes that are known to be ready can serve without it.
func TestMayStop(t *testing.T) {
	type change = func(*StopInput)
	answer := func(node string, f func(*Answer)) change {
		return func(p *StopInput) {
			f(&p.Answers[slices.IndexFunc(p.Answers, func(a Answer) bool { return a.Node == node })])
		}
	}
	status := func(nodes string, f func(*FailoverStatus)) change {
		return func(p *StopInput) {
			for n := range strings.FieldsSeq(nodes) {
				s := p.Stands[n]
				f(&s)
				p.Stands[n] = s
			}
		}
	}
	both := func(x, y change) change { return func(p *StopInput) { x(p); y(p) } }
	down := func(node string) change { return answer(node, func(a *Answer) { *a = Answer{Node: node} }) }
	external := func(p *StopInput) { p.Voted = false }
	for _, x := range []struct {
		name, nodes string
		change      change
		may         string // the nodes that may stop
		why         string // part of the reason for each other one
	}{
		{"three nodes", "a b c", func(*StopInput) {}, "a b c", ""},
		{"a pair and a witness", "a b w", func(*StopInput) {}, "a b w", ""},
		{"a standby is down", "a b c", down("c"), "c", "c does not answer; quorum would be lost"},
		{"the witness is down", "a b w", down("w"), "w", "w does not answer"},
		{"one of five is down", "a b c d w", down("w"), "a b c d w", ""},
		{"the lease needs a majority too", "a b c", both(down("c"), external), "c", "c does not answer"},
		{"a standby is seeded", "a b c", func(p *StopInput) { delete(p.Lags, "c") }, "c", "c has not caught up"},
		{"a standby is far behind", "a b c", func(p *StopInput) { p.Lags["c"] = 10_001 }, "c", "c is 10001 records behind"},
		{"a standby is a little behind", "a b c", func(p *StopInput) { p.Lags["c"] = 10_000 }, "a b c", ""},
		{"a standby lacks an old record", "a b c", func(p *StopInput) {
			p.Lags["c"], p.Behind = 1, map[string]Mono{"c": 2e9}
		}, "c", "c is 2000 ms behind"},
		{"all commits are slow", "a b c", func(p *StopInput) {
			p.Behind = map[string]Mono{"b": 2e9, "c": 2e9}
		}, "a b c", ""},
		{"the sync set has shrunk", "a b w", answer("a", func(a *Answer) { a.Sync = wal.SyncSet{Version: 2} }), "b", "b is not in the sync set yet"},
		{"a witness has lost its disk", "a b w", status("w", func(s *FailoverStatus) { s.Voteless = "not voting yet" }), "w", "w is not voting yet"},
		{"a new incarnation", "a b w", func(p *StopInput) { p.Members.Incarnations = map[string]Lineage{"w": {Number: 2}} }, "w", "w does not vote yet"},
		{"the witness does not reach the active", "a b w", func(p *StopInput) { p.Suspected = []string{"w"} }, "w", "no heartbeats from w"},
		{"the disk of the witness fails", "a b w", answer("w", func(a *Answer) {
			a.SetCondition(Condition{Blank: true, DiskFault: "read-only"})
		}), "w", "w cannot write to its disk"},
		{"the standby does not reach the witness", "a b w", status("b", func(s *FailoverStatus) {
			s.Unreached = []string{"w"}
		}), "b w", "repair the network between b and w"},
		{"one cut link among five", "a b c d w", status("b", func(s *FailoverStatus) {
			s.Unreached = []string{"w"}
		}), "a b c d w", ""},
		{"a node is drained", "a b c d w", status("b", func(s *FailoverStatus) { s.Stopping = true }), "b", "b is drained"},
		{"a node is joining", "a b c d w", func(p *StopInput) { p.Members.Joining.Node = "d" }, "", "membership is changing"},
		{"a pair that blocks", "a b w", status("a b", func(s *FailoverStatus) { s.Shrink = false }), "w", "could not commit writes"},
		{"only a lagged successor", "a b w", status("b", func(s *FailoverStatus) { s.Lagged = true }), "b w", "would lose its delay"},
		{"a held successor", "a b w", answer("b", func(a *Answer) { a.Held = true }), "b w", "b is held"},
		{"asynchronous", "a b w", both(answer("a", func(a *Answer) { a.Sync.K = 0 }), status("a b", func(s *FailoverStatus) { s.Next.K = 0 })), "a b w", ""},
		{"no active", "a b c", func(p *StopInput) { p.Active = "" }, "", "this node is not connected to an active"},
		{"the active has failed since its status", "a b c", down("a"), "", "the active is changing"},
		{"a newer epoch", "a b c", answer("c", func(a *Answer) { a.Epoch = 4 }), "", "the active is changing"},
		{"a newer token", "a b c", func(p *StopInput) { p.Token.Epoch = 4 }, "", "the active is changing"},
		{"the token is unreadable", "a b c", func(p *StopInput) { p.Unread = "no leader" }, "", "no leader"},
		{"the active has no lease", "a b c", func(p *StopInput) { p.NotServing = "no lease" }, "", "cannot serve: no lease"},
	} {
		for node := range strings.FieldsSeq(x.nodes) {
			p := healthyGroup(x.nodes)
			p.Without = node
			x.change(&p)
			o := MayStop(p)
			checkRefusals(t, o.Refusals, o.Why)
			why, may := strings.Join(o.Why, "; "), slices.Contains(strings.Fields(x.may), node)
			if may != (why == "") || !may && !strings.Contains(why, x.why) || o.NeedsSwitchover || may && (o.Successor != "") != (node == "a") {
				t.Errorf("%s, for %s: %+v", x.name, node, o)
			}
		}
	}

	p := healthyGroup("a b c")
	p.Without = "a"
	both(status("b", func(s *FailoverStatus) { s.Lagged = true }), status("c", func(s *FailoverStatus) { s.Paused = true }))(&p)
	if o := MayStop(p); !o.NeedsSwitchover || o.Successor != "c" || o.Why != nil || o.Unready != "" {
		t.Errorf("the active, while failover is paused: %+v", o)
	}
	p.Without, p.Lags = "b", map[string]wal.LSN{"c": 0}
	if o := MayStop(p); o.Unready != "b has not caught up" {
		t.Errorf("a standby that does not stream: %+v", o)
	}
}

// R34: a voter that cannot help is left out, with any token store, and the quorum keeps its size.
func TestForecastsCountOnlyVotersThatCanHelp(t *testing.T) {
	for remedy, harm := range map[string]func(*TakeoverInput){
		"repair the disk of c": func(p *TakeoverInput) {
			p.Answers[2].SetCondition(Condition{DiskFault: "a write hangs"})
		},
		"repair the network between b and c": func(p *TakeoverInput) {
			b, c := p.Stands["b"], p.Stands["c"]
			b.Unreached, c.Unreached = []string{"c"}, []string{"b"}
			p.Stands["b"], p.Stands["c"] = b, c
		},
	} {
		for _, voted := range []bool{true, false} {
			p := healthyGroup("a b c").TakeoverInput
			p.Voted = voted
			harm(&p)
			if plan := PlanSwitchover(p, "b"); !plan.Allowed {
				t.Errorf("a switchover that needs only a and b: %v", plan.Reasons)
			}
			b := p.Stands["b"]
			b.Next.K = 2
			p.Stands["b"] = b
			if plan := PlanSwitchover(p, "b"); plan.Allowed || plan.Refusals[0].Remedy != remedy {
				t.Errorf("a switchover that needs c: %v", plan.Reasons)
			}
			p.Without = "a"
			if o := TakeOver(p); len(o.Able) > 0 || o.Refusals[0].Remedy != remedy {
				t.Errorf("a failover: %+v", o)
			}
			p.Answers[0] = Answer{Node: "a"}
			p.Without = ""
			steps := strings.Join(Remedies(p), "; ")
			if !strings.Contains(steps, remedy) || strings.Contains(steps, "--allow-data-loss") {
				t.Errorf("to resume writes: %s", steps)
			}
		}
	}
}
