package rules

import (
	"fmt"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/internal/base/durable"
	"repld/internal/base/slots"
	"repld/internal/operate/admin"
)

func TestRecordOfLastRelease(t *testing.T) {
	const want = "[GOLDEN234567] [{b 192.0.2.12:7600 false} {w 192.0.2.15:7600 true}] true true"
	r, err := ReadRecord(vfs.Default, "testdata")
	if got := fmt.Sprint(r.Replaces, r.Add, r.Alone, r.Admitted); err != nil || got != want {
		t.Errorf("got %s, %v", got, err)
	}
}

// R31: a damaged ledger is never taken for one without seals.
func TestStoredLedger(t *testing.T) {
	const path = "testdata/" + LedgerPrefix + "g1"
	want := Ledger{Finished: []string{"FIRST"}, Replaced: []string{old}}.Begin(Seal{
		Attempt: "SECOND", History: "NEW", Coordinator: "a", Addr: "192.0.2.11:7600",
	})
	if got, err := ReadLedger(vfs.Default, path); err != nil || !reflect.DeepEqual(got, want) {
		t.Fatalf("got %+v, %v", got, err)
	}
	stored, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	files := vfs.NewMem()
	for i := range stored {
		flipped := slices.Clone(stored)
		flipped[i] ^= 1
		for _, damaged := range [][]byte{flipped, slices.Clone(stored[:i])} {
			if err := durable.WriteFile(files, "ledger", damaged); err != nil {
				t.Fatal(err)
			}
			if _, err := ReadLedger(files, "ledger"); err == nil {
				t.Fatalf("damage at byte %d is not noticed", i)
			}
		}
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

func TestRestoreNeedsStandby(t *testing.T) {
	s := movedGroup()
	members, _ := s.Members()
	s.Placement.Nodes[2].Online = false
	if err := s.CheckStandby(members); err != nil {
		t.Error(err)
	}
	s.Placement.Nodes[1].Online = false
	if err := s.CheckStandby(members); !strings.Contains(fmt.Sprint(err), "--alone") {
		t.Errorf("got %v", err)
	}
}

func TestCheckSlots(t *testing.T) {
	const record = `{"version":1,"space":"s","group":"g1"}`
	if CheckSlots(record, "s", "g1") != nil || CheckSlots(record, "other", "g1") == nil || CheckSlots(record, "s", "g2") == nil {
		t.Error("only the group's own record may pass")
	}
}

func TestCheckRanges(t *testing.T) {
	const record = `{"ranges":[{"first":0,"last":5460,"state":"owned"}]}`
	for _, shards := range []int{2, 3} {
		if err := CheckRanges(record, slots.NewSet(slots.Split(shards)[0])); (err == nil) != (shards == 3) {
			t.Errorf("with %d shards: %v", shards, err)
		}
	}
}
