package failover

import (
	"slices"
	"testing"

	"repld/wal"
)

// R30: a group that accepts no writes names what would help. The simulation executes the remedies.
func TestRemedies(t *testing.T) {
	type change func(*TakeoverInput)
	answer := func(node string, edit func(*Answer)) change {
		return func(p *TakeoverInput) {
			edit(&p.Answers[slices.IndexFunc(p.Answers, func(a Answer) bool { return a.Node == node })])
		}
	}
	all := func(edit func(*FailoverStatus)) change {
		return func(p *TakeoverInput) {
			for node, s := range p.Stands {
				edit(&s)
				p.Stands[node] = s
			}
		}
	}
	down := func(node string) change { return answer(node, func(a *Answer) { *a = Answer{Node: node} }) }
	is := func(node string, c Condition) change { return answer(node, func(a *Answer) { a.SetCondition(c) }) }
	unused := func(node string) change {
		return answer(node, func(a *Answer) { *a = Answer{Node: node, Reachable: true, Role: a.Role, Blank: true} })
	}
	var (
		active  change = func(p *TakeoverInput) { p.Without = "a" }
		alone   change = func(p *TakeoverInput) { p.Token.Sync = wal.SyncSet{Version: 2} }
		private change = func(p *TakeoverInput) { p.Shared, p.Voted, p.Witnesses = false, false, nil }
		noToken change = func(p *TakeoverInput) { p.Token = Record{} }
		unread  change = func(p *TakeoverInput) { p.Voted, p.Unread = false, "timeout" }
		newW    change = func(p *TakeoverInput) {
			p.Voted = false
			p.Members = &Members{Incarnations: map[string]Lineage{"w": {Number: 1, Present: "former"}}}
		}
		block  = all(func(s *FailoverStatus) { s.Shrink = false })
		manual = all(func(s *FailoverStatus) { s.Automatic = false })
		paused = all(func(s *FailoverStatus) { s.Paused = true })
	)
	const lost, mount = "if their data is lost for good: ", "mount the data volume of "
	for _, c := range []struct {
		name    string
		changes []change
		want    []string
	}{
		{"an election is due", []change{down("a")}, nil},
		{"manual mode", []change{manual}, []string{"replctl promote a"}},
		{"paused", []change{paused}, []string{"replctl resume", "replctl promote a"}},
		{"no standby is left", []change{block, down("a")}, []string{"start or reconnect a", "replctl promote b --sync 0"}},
		{"a replaced volume has returned",
			[]change{block, down("a"), func(p *TakeoverInput) { p.Outdated = []string{"a"} }},
			[]string{
				"start or reconnect a with the newest data directory, or else an empty one, " +
					"because the one in use has been replaced",
				"replctl promote b --sync 0",
			}},
		{"asked on that volume",
			[]change{down("a"), down("w"), func(p *TakeoverInput) { p.Outdated = []string{"b"} }},
			[]string{
				"start or reconnect a, w",
				"start or reconnect b with the newest data directory, because the one in use has been replaced",
			}},
		{"no quorum", []change{down("a"), down("w")},
			[]string{"start or reconnect a, w", lost + "replctl promote b --sync 0 --allow-data-loss"}},
		{"the lost node wrote alone", []change{alone, down("a")},
			[]string{"start or reconnect a", lost + "replctl promote b --sync 0 --allow-data-loss"}},
		{"a new directory does not vote", []change{newW, down("a")},
			[]string{"start or reconnect a", mount + "w and restart repld there", lost + "replctl promote b --sync 0 --allow-data-loss"}},
		{"a lagged standby keeps its delay", []change{down("a"), is("b", Condition{Lagged: true, KeepsDelay: true})},
			[]string{"start or reconnect a", "replctl promote b --sync 0"}},
		{"the survivor is held", []change{down("a"), is("b", Condition{Held: true})}, []string{
			"start or reconnect a", "finish the rollback on b; see docs/operating/time-travel.md",
			"to let b apply all that it holds back, which ends the chance of a rollback: replctl release b",
		}},
		{"the hook is broken", []change{down("a"), is("b", Condition{Unfit: "no hook"})},
			[]string{"start or reconnect a", "correct this on b: no hook"}},
		{"only a wrong copy is left", []change{down("a"), is("b", Condition{Wrong: true})}, []string{
			"start or reconnect a", "if no correct copy is left, to serve the wrong one of b: replctl promote b --sync 0 --allow-data-loss",
		}},
		{"a lagged copy is better than a wrong one",
			[]change{down("w"), is("a", Condition{Wrong: true}), is("b", Condition{Lagged: true, Incomplete: true})},
			[]string{"start or reconnect w", lost + "replctl promote b --allow-data-loss"}},
		{"a pair with a token on each node", []change{active, manual, private, down("b")}, []string{
			"start or reconnect b", "to go on without them, if they will not be promoted: replctl promote a --sync 0 --allow-data-loss",
		}},
		{"the token store is down", []change{unread}, []string{"make the token store available"}},
		{"no volumes", []change{unused("a"), unused("b"), unused("w")},
			[]string{mount + "a, b and restart repld there",
				"if their data is lost for good, but archived: replctl restore --in-place --latest",
				"if their data is lost for good and has no backup, to start empty: " +
					"replctl promote a --bootstrap"}},
		{"an interrupted first election", []change{manual, unused("a"), unused("b"), unused("w"),
			answer("a", func(a *Answer) { a.FirstEpoch = pair().Token.Epoch })},
			[]string{"replctl promote a"}},
		{"a new cluster", []change{noToken, unused("a"), unused("b"), unused("w")}, nil},
		{"a new cluster without its witness", []change{noToken, unused("a"), unused("b"), down("w")}, []string{"start or reconnect w"}},
		{"a new manual cluster", []change{manual, noToken, unused("a"), unused("b"), unused("w")}, []string{"replctl promote a"}},
		{"the standby is too late for the lease", []change{active, block}, []string{"replctl promote a --sync 0"}},
		{"the active has no standby", []change{active, block, down("b")}, []string{"start or reconnect b", "replctl promote a --sync 0"}},
		{"the active is full", []change{active, block, is("a", Condition{Full: true})},
			[]string{"free disk space on a", "replctl promote b --sync 0"}},
		{"both are full", []change{active, is("a", Condition{Full: true}), is("b", Condition{Full: true})}, []string{"free disk space on a, b"}},
	} {
		p := pair()
		p.Without = ""
		for _, apply := range c.changes {
			apply(&p)
		}
		if got := Remedies(p); !slices.Equal(got, c.want) {
			t.Errorf("%s: got %q, want %q", c.name, got, c.want)
		}
	}
}
