package sharding

import (
	"context"
	_ "embed"
	"encoding/json"
	"fmt"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"repld/failover"
	"repld/internal/base/slots"
	"repld/internal/operate/admin"
)

//go:embed testdata/record-v1.json
var goldenRecord string

func TestRecord(t *testing.T) {
	c := claim{"5f0c", "g1", *slots.NewSet(slots.Range{Last: 4095}, slots.Range{First: 9000, Last: 9000})}
	if got := c.encode(true); got+"\n" != goldenRecord {
		t.Errorf("the stored form has changed: %s", got)
	}
	for _, x := range []struct {
		old, new string
		state    admin.SlotState
		cause    string
	}{
		{"", "", admin.SlotsServing, ""},
		{"true", "false", admin.SlotsClaimed, ""},
		{"g1", "g2", admin.SlotsConflict, "of group g2"},
		{"5f0c", "other", admin.SlotsConflict, `slot space "other"`},
		{"4095", "4096", admin.SlotsConflict, "slots 0-4096,9000"},
		{"4095", "65535", admin.SlotsConflict, "range 0-65535"},
		{"owned", "given", admin.SlotsConflict, `state "given"`},
		{`"version":1`, `"version":2`, admin.SlotsConflict, "version 2"},
		{"complete", "move", admin.SlotsConflict, "move"},
	} {
		if state, cause := c.compare(strings.Replace(goldenRecord, x.old, x.new, 1)); state != x.state || !strings.Contains(cause, x.cause) {
			t.Errorf("%+v: got %s, %q", x, state, cause)
		}
	}
}

func TestMayAdvance(t *testing.T) {
	const unknown, unclaimed, claimed, serving = admin.SlotsUnknown, admin.SlotsUnclaimed, admin.SlotsClaimed, admin.SlotsServing
	for states, want := range map[[3]admin.SlotState]string{
		{unclaimed, unclaimed, claimed}:           "<nil>",
		{unclaimed, claimed, unknown}:             "g2 has no reachable active",
		{unclaimed, admin.SlotsConflict, claimed}: "waits for g1",
		{unclaimed, unknown, serving}:             "lost its data",
		{claimed, claimed, unclaimed}:             "waits for g2",
		{claimed, claimed, claimed}:               "<nil>",
		{claimed, unknown, serving}:               "<nil>",
	} {
		var all []admin.GroupPlacement
		for i, state := range states {
			all = append(all, admin.GroupPlacement{Group: fmt.Sprint("g", i), State: state, Open: state != unknown})
		}
		if got := fmt.Sprint(mayAdvance("g0", states[0], all)); !strings.Contains(got, want) {
			t.Errorf("%v: got %q, want %q", states, got, want)
		}
	}
}

// TestSupersedes checks that only a newer membership of the same history ends a copy (R23).
func TestSupersedes(t *testing.T) {
	r := report{History: "h", MembersEpoch: 2}
	r.Open, r.State = true, admin.SlotsServing
	r.Members = []admin.GroupMember{{Node: "a", Stage: admin.StageLeft}, {Node: "b", Stage: admin.StageMember}, {Node: "d", Stage: admin.StageMember}}
	older := failover.Members{Epoch: 1, Cluster: failover.ClusterID{ID: "h"}}
	for name, x := range map[string]struct {
		node, knows string
		own         failover.Members
		want        bool
	}{
		"removed":                {"a", "b", older, true},
		"removed, with new disk": {"a", "b", failover.Members{}, true},
		"stale report":           {"a", "b", failover.Members{Epoch: 3, Cluster: older.Cluster}, false},
		"another history":        {"a", "b", failover.Members{Epoch: 1, Cluster: failover.ClusterID{ID: "x"}}, false},
		"member":                 {"b", "d", older, false},
		"new disk":               {"b", "d", failover.Members{}, false},
		"new disk, peers moved":  {"b", "a", failover.Members{}, true},
	} {
		if got := r.supersedes(failover.Peer{Name: x.node}, &x.own, failover.Roster{{Name: x.knows}}); got != x.want {
			t.Errorf("%s: got %v", name, got)
		}
	}
}

func TestOtherHistory(t *testing.T) {
	own := report{History: "h"}
	own.Group, own.Open, own.State = "g1", true, admin.SlotsServing
	restored, empty := own, own
	restored.History = "x"
	empty.History, empty.State = "y", admin.SlotsUnclaimed
	d := NewDirectory(Options{})
	for node, r := range map[string]report{"b": restored, "c": own, "d": empty} {
		d.mu.polled[Endpoint{Node: node}] = pollResult{Groups: map[string]report{"g1": r}}
	}
	if got := d.otherHistory(own); got != "b" {
		t.Errorf("got %q, want b", got)
	}
}

// TestFindsMovedGroup checks that a node that knows only a learns where a's former group runs.
func TestFindsMovedGroup(t *testing.T) {
	a, d := Endpoint{"a", "a:1"}, Endpoint{"d", "d:1"}
	groups := []Assignment{{Group: "g1", Slots: slots.All()}}
	old := NewDirectory(Options{Self: a, Groups: groups})
	old.mu.polled[d] = pollResult{Groups: map[string]report{"g1": {}}}
	old.rebuildLocked()
	response := httptest.NewRecorder()
	ctx := context.WithValue(t.Context(), helloKey{}, hello{Node: "b"})
	old.serveReports(response, httptest.NewRequestWithContext(ctx, "GET", pathReports, nil))
	var result pollResult
	if err := json.NewDecoder(response.Body).Decode(&result); err != nil {
		t.Fatal(err)
	}
	blank := NewDirectory(Options{Seeds: []Endpoint{a}, Groups: groups})
	blank.mu.polled[a] = result
	if known, _ := blank.dataNodes(); !slices.Contains(known, d) {
		t.Errorf("knows only %v", known)
	}
}

func TestHelloNamesMismatch(t *testing.T) {
	own := hello{Cluster: "shop", Space: "s", Slots: map[string]string{"g1": "0-9"}, Node: "a"}
	for want, change := range map[string]func(*hello){
		"<nil>":                      func(*hello) {},
		`cluster is "x"`:             func(h *hello) { h.Cluster = "x" },
		`slot_space is "x"`:          func(h *hello) { h.Space = "x" },
		`slots of group g1 is "0-8"`: func(h *hello) { h.Slots = map[string]string{"g1": "0-8"} },
	} {
		peer := own
		change(&peer)
		if got := fmt.Sprint(own.check(peer)); !strings.Contains(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
