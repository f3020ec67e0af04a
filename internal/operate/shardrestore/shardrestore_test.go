package shardrestore

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/internal/operate/admin"
)

func TestStoredRecord(t *testing.T) {
	stored, err := os.ReadFile("testdata/" + RecordFile)
	if err != nil {
		t.Fatal(err)
	}
	if r, err := ReadRecord(vfs.Default, "testdata"); err != nil || string(r.Encode()) != string(stored) {
		t.Errorf("the stored form has changed: %s, %v", r.Encode(), err)
	}
}

// movedGroup returns the view of node a after g1 has moved from c to d.
func movedGroup() Selection {
	g := admin.GroupPlacement{Group: "g1", State: admin.SlotsUnknown}
	s := Selection{Group: "g1", Node: "a", First: []string{"a", "b", "c"}, Addrs: map[string]string{"a": "a:1", "b": "b:1", "c": "c:1"}}
	for _, name := range []string{"a", "b", "d", "w"} {
		s.Placement.Nodes = append(s.Placement.Nodes, admin.PlacementNode{Node: name, Addr: name + ":1", Online: true, Witness: name == "w"})
	}
	for name := range strings.SplitSeq("abcd", "") {
		g.Members = append(g.Members, admin.GroupMember{Node: name, Addr: name + ":1", Stage: admin.StageMember})
	}
	g.Members[2].Stage = admin.StageLeft
	s.Placement.Groups = []admin.GroupPlacement{g}
	return s
}

func TestMembers(t *testing.T) {
	named := func(names ...string) func(*Selection) { return func(s *Selection) { s.Named = names } }
	for want, change := range map[string]func(*Selection){
		"[{a a:1 false} {b b:1 false} {d d:1 false}]": func(*Selection) {},
		"[{a a:1 false} {b b:1 false} {c c:1 false}]": func(s *Selection) { s.Placement = admin.Placement{} },
		"[{a a:1 false} {d d:1 false} {w w:1 true}]":  named("w:witness", "a", "d"),
		// First members with empty volumes answer.
		"{b b:1 false} {d d:1 false}]": func(s *Selection) {
			g := &s.Placement.Groups[0]
			g.LastMembers, g.Members = g.CurrentMembers(), g.Members[:2]
		},
		`node "x" is not known`:     named("a", "b", "x"),
		"names b twice":             named("a", "b", "b"),
		"name it as w:witness":      named("a", "b", "w"),
		"a would hold no data":      named("a:witness", "b", "d"),
		"needs 3 members":           named("a", "b"),
		"two of them with data, bu": named("a", "b:witness", "w:witness"),
	} {
		s := movedGroup()
		change(&s)
		if got := fmt.Sprint(s.Members()); !strings.Contains(got, want) {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}

// R23: a restore replaces data only with consent.
func TestConsent(t *testing.T) {
	for _, tc := range []struct {
		state    admin.SlotState
		down     []int
		record   Record
		toOwnEnd bool
		want     string
	}{
		{admin.SlotsUnclaimed, nil, Record{}, true, "<nil>"},
		{admin.SlotsServing, nil, Record{}, false, "still has data"},
		{admin.SlotsConflict, nil, Record{}, true, "still has data"},
		{admin.SlotsServing, nil, Record{Forced: true}, false, "<nil>"},
		{admin.SlotsServing, nil, Record{Forced: true}, true, "lacks its latest writes"},
		{admin.SlotsUnknown, []int{2}, Record{}, true, "d may still have data"},
		{admin.SlotsUnknown, []int{2}, Record{Forced: true}, true, "<nil>"},
		{admin.SlotsUnknown, []int{1, 2}, Record{Forced: true}, true, "--alone"},
		{admin.SlotsUnknown, []int{1, 2}, Record{Forced: true, Alone: true}, true, "<nil>"},
	} {
		s := movedGroup()
		s.Placement.Groups[0].State, s.Placement.Groups[0].Open = tc.state, tc.state != admin.SlotsUnknown
		for _, i := range tc.down {
			s.Placement.Nodes[i].Online = false
		}
		members, _ := s.Members()
		if got := fmt.Sprint(CheckConsent(s, members, tc.record, tc.toOwnEnd)); !strings.Contains(got, tc.want) {
			t.Errorf("%+v: got %s", tc, got)
		}
	}
}

func TestCheckSlots(t *testing.T) {
	const record = `{"version":1,"space":"s","group":"g1"}`
	if CheckSlots(record, "s", "g1") != nil || CheckSlots(record, "other", "g1") == nil || CheckSlots(record, "s", "g2") == nil {
		t.Error("only the group's own record may pass")
	}
}
