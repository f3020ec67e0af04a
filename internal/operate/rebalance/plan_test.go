package rebalance

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"repld/internal/operate/admin"
)

// placement returns a healthy cluster. Each letter of a group is a member, the active first. An
// upper-case letter is a lagged member, and w a witness. A letter after ">" is the preferred node.
func placement(nodes string, groups ...string) (p admin.Placement) {
	for _, n := range nodes {
		p.Nodes = append(p.Nodes, admin.PlacementNode{Node: string(n), Online: true, Witness: n == 'w'})
	}
	for i, text := range groups {
		members, preferred, _ := strings.Cut(text, ">")
		g := admin.GroupPlacement{Group: fmt.Sprint("g", i+1), State: admin.SlotsServing, Open: true, Active: members[:1], Size: len(members), Failback: admin.Failback{Preferred: preferred}}
		for _, m := range members {
			name := strings.ToLower(string(m))
			g.Members = append(g.Members, admin.GroupMember{Node: name, Stage: admin.StageMember, Online: true, Witness: m == 'w', Lagged: name != string(m)})
		}
		p.Groups = append(p.Groups, g)
	}
	return p
}

func TestPlans(t *testing.T) {
	drained := func(p admin.Placement) admin.Placement {
		for i := range p.Groups {
			p.Groups[i].Drained = []string{"a"}
		}
		return p
	}
	moving := placement("abcd", "abcd", "bca")
	moving.Groups[0].Size, moving.Groups[0].Members[3].Replaces = 3, "c"
	failed := placement("abc", "abc", "abc")
	failed.Groups[1].Members[2].Online = false
	lagged := placement("abcd", "abc", "bca")
	lagged.Nodes[3].Lagged = []string{"g1"}
	held := placement("abcd", "aBc", "aBc")
	held.Groups[0].Members[2].Held, held.Groups[1].Members[2].Held = true, true
	for name, tc := range map[string]struct {
		p    admin.Placement
		r    Request
		want string
	}{
		"even":                    {placement("abc", "abc", "bca", "cab"), Request{}, ""},
		"after a rolling restart": {placement("abc", "cab>a", "cab>b", "cab>c"), Request{}, "switch g1 over from c to a; switch g2 over from c to b"},
		"even, but not as preferred": {placement("abc", "abc>b", "bca>a"), Request{},
			"let g1 fail back to a instead of b; let g2 fail back to b instead of a"},
		"a chain":          {placement("abcw", "abw", "abw", "bcw"), Request{ActivesOnly: true}, "switch g1 over from a to b; switch g3 over from b to c"},
		"a new machine":    {placement("abcd", "abc>a", "bca>b", "cab>c", "abc>a"), Request{}, "move g1 from a to d; move g2 from c to d; move g3 from b to d"},
		"lagged copies":    {placement("abcd", "aBC", "aBC"), Request{}, "move g1 from a to d"},
		"a lagged machine": {lagged, Request{}, ""},
		"held copies":      {held, Request{}, "move g1 from a to d"},
		"excluded":         {placement("abcd", "abc", "bca"), Request{Exclude: []string{"d"}}, ""},
		"drained":          {drained(placement("abc", "bca>a", "bca>b", "cab>c")), Request{}, ""},
		"undrained": {drained(placement("abc", "bca>a", "bca>b", "cab>c")), Request{Undrain: []string{"a"}},
			"end the drain of a in g1; end the drain of a in g2; end the drain of a in g3; switch g1 over from b to a"},
		"interrupted":  {moving, Request{}, "move g1 from c to d, and keep the copy on c"},
		"failure":      {failed, Request{}, "c, a member of group g2, is unreachable; start it, or replace it with replctl group move"},
		"unknown node": {failed, Request{Exclude: []string{"x"}}, "there is no node x; see replctl slots status"},
	} {
		plan, err := NewPlan(tc.p, tc.r)
		var steps []string
		for _, s := range plan.Steps {
			steps = append(steps, s.String())
		}
		if err != nil {
			steps = []string{err.Error()}
		}
		if got := strings.Join(steps, "; "); got != tc.want {
			t.Errorf("%s: got %q, want %q", name, got, tc.want)
		}
	}
}

// The command that began a move may have had --keep-data, and its source may be held by now.
func TestInterruptedMove(t *testing.T) {
	p := placement("abcd", "abcd", "bca")
	p.Groups[0].Size, p.Groups[0].Members[3].Replaces = 3, "c"
	if plan, err := NewPlan(p, Request{}); err != nil || len(plan.Steps) != 1 || !plan.Steps[0].moveRequest(0).KeepData {
		t.Errorf("the copy is not kept: %+v, %v", plan.Steps, err)
	}
	p.Groups[0].Members[2].Held = true
	if _, err := NewPlan(p, Request{}); err == nil || !strings.Contains(err.Error(), "replctl release c --group g1") {
		t.Errorf("with a held source: %v", err)
	}
}

// apply executes a step as the cluster would, and fails if the cluster would refuse it.
func apply(t *testing.T, p admin.Placement, s Step) {
	g := &p.Groups[slices.IndexFunc(p.Groups, func(g admin.GroupPlacement) bool { return g.Group == s.Group })]
	if _, member := g.FindMember(s.To); member == (s.Action == ActionMove) {
		t.Fatalf("cannot %s: the members are %v", s, g.Members)
	}
	for i := range g.Members {
		if s.Action == ActionMove && g.Members[i].Node == s.From {
			g.Members[i].Node = s.To
		}
	}
	if s.Action != ActionPrefer && g.Active == s.From {
		g.Active = s.To
	}
	if s.Action != ActionSwitchover && g.Preferred == s.From {
		g.Preferred = s.To
	}
}

// From any placement, one run evens out the copies, leaves each group on its preferred node, and
// leaves nothing for a second run or for doctor.
func TestPlanConverges(t *testing.T) {
	for seed := range uint64(200) {
		rnd := rand.New(rand.NewPCG(seed, 0))
		nodes := "abcdefgh"[:3+rnd.IntN(6)]
		groups, used := make([]string, 2+rnd.IntN(15)), 3+rnd.IntN(len(nodes)-2)
		for i := range groups {
			for _, n := range rnd.Perm(used)[:3] {
				groups[i] += nodes[n : n+1]
			}
			groups[i] += ">" + string(groups[i][rnd.IntN(3)])
		}
		p := placement(nodes, groups...)
		advice := Advise(p)
		plan, err := NewPlan(p, Request{})
		for _, s := range plan.Steps {
			if apply(t, p, s); s.Action != ActionPrefer && advice[s.Group].Subject == "" {
				t.Errorf("seed %d: doctor does not advise to %s", seed, s)
			}
		}
		again, againErr := NewPlan(p, Request{})
		if err != nil || againErr != nil || len(again.Steps) > 0 || len(Advise(p)) > 0 {
			t.Fatalf("seed %d: %v, %v; after %v remains %v", seed, err, againErr, plan.Steps, again.Steps)
		}
		for i, n := range again.Nodes {
			if share := 3 * len(groups) / len(nodes); n.Before != plan.Nodes[i].After || n.Before.Copies < share || n.Before.Copies > share+1 {
				t.Errorf("seed %d: %s has %+v, planned %+v", seed, n.Node, n.Before, plan.Nodes[i].After)
			}
		}
	}
}
