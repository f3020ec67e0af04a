package groupmove

import (
	"cmp"
	"fmt"
	"strings"
	"testing"

	"repld/internal/operate/admin"
)

func TestPlan(t *testing.T) {
	for _, x := range []struct{ members, active, to, want string }{
		{"a b c", "a", "d", "[add switchover remove delete]"},
		{"a b c", "b", "d", "[add remove delete]"},
		{"a b c d:left", "b", "d", "[add remove delete]"},
		{"a b c d:joining:a", "b", "d", "[add remove delete]"},
		{"a b c d::a", "a", "d", "[switchover remove delete]"},
		{"a:leaving b c d::a", "d", "d", "[remove delete]"},
		{"a:left b c d:joining", "b", "d", "[add delete]"},
		{"a:left b c d", "d", "d", "[delete]"},
		{"a b d", "a", "d", "d is already a member"},
		{"a:left b c e", "b", "d", "a is not a member"},
		{"a b c", "a", "e", "e is not running"},
		{"a b c", "a", "w", "has the role witness"},
		{"a b c", "", "d", "no reachable active"},
	} {
		g := admin.GroupPlacement{Group: "g1", Active: x.active, Open: x.active != "", Size: 3}
		for member := range strings.FieldsSeq(x.members) {
			name, stage, _ := strings.Cut(member, ":")
			stage, replaces, _ := strings.Cut(stage, ":")
			g.Members = append(g.Members, admin.GroupMember{
				Node: name, Stage: cmp.Or(stage, admin.StageMember), Online: true, Replaces: replaces,
			})
		}
		p, err := Request{Group: "g1", From: "a", To: x.to}.plan(admin.Placement{
			Groups: []admin.GroupPlacement{g, {Group: "g2"}},
			Nodes:  []admin.PlacementNode{{Node: "d", Online: true}, {Node: "w", Online: true, Witness: true}},
		})
		if got := fmt.Sprint(p.steps, err); !strings.Contains(got, x.want) {
			t.Errorf("%+v: got %s", x, got)
		}
	}
}

func TestMoveBelowConfiguredSize(t *testing.T) {
	g := admin.GroupPlacement{Group: "g1", Active: "b", Open: true, Size: 3}
	for _, name := range []string{"a", "b", "d"} {
		g.Members = append(g.Members, admin.GroupMember{Node: name, Stage: admin.StageMember, Online: true})
	}
	g.Members[2].Replaces = "a"
	p, err := Request{Group: "g1", From: "a", To: "d", addsTarget: true}.plan(admin.Placement{
		Groups: []admin.GroupPlacement{g, {Group: "g2"}},
		Nodes:  []admin.PlacementNode{{Node: "d", Online: true}},
	})
	if err != nil || fmt.Sprint(p.steps) != "[remove delete]" || !p.remove.WithoutFailover {
		t.Errorf("got %+v, %v", p, err)
	}
}

// The active's record decides whether a member is the target of this one.
func TestRecordedMove(t *testing.T) {
	for _, x := range []struct{ members, want string }{
		{"a b c", "[add remove delete]"},
		{"a b c d:a", "[remove delete]"},
		{"a b d:a", "[remove delete]"},
		{"a b c d:b", "still moving from b to d"},
		{"a b c e:a", "still moving from a to e"},
		{"a c d", "d is already a member"},
		{"a b c d", "d is already a member"},
	} {
		g := admin.GroupPlacement{Group: "g1", Active: "c", Open: true, Size: 3, RecordsMoves: true}
		for member := range strings.FieldsSeq(x.members) {
			name, replaces, _ := strings.Cut(member, ":")
			g.Members = append(g.Members, admin.GroupMember{Node: name, Stage: admin.StageMember, Online: true, Replaces: replaces})
		}
		p, err := Request{Group: "g1", From: "a", To: "d", addsTarget: true}.plan(admin.Placement{
			Groups: []admin.GroupPlacement{g, {Group: "g2"}}, Nodes: []admin.PlacementNode{{Node: "d", Online: true}},
		})
		if got := fmt.Sprint(p.steps, err); !strings.Contains(got, x.want) || err == nil && (p.add.InPlaceOf != "a" || p.remove.ReplacedBy != "d") {
			t.Errorf("%+v: got %+v, %v", x, p, err)
		}
	}
}
