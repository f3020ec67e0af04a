package sharding

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"testing"

	"repld/internal/operate/admin"
)

func TestRightsFollowMembership(t *testing.T) {
	o, dir := twoGroupOptions("b"), t.TempDir()
	o.CacheFile, o.MachinesFile = filepath.Join(dir, "directory.json"), filepath.Join(dir, "machines.json")
	b, other := NewDirectory(o), NewDirectory(twoGroupOptions("e"))
	set := func(group, stage string) {
		r := activeReport(group, admin.SlotsServing, "b", "a")
		r.Members[1].Stage = stage
		b.setLocal(group, r)
	}
	// expect checks b, b after a restart without any report, and a node that polls b.
	expect := func(want string) {
		t.Helper()
		ended, cancel := context.WithCancel(t.Context())
		cancel()
		b.updateCache(ended)
		other.mu.Lock()
		other.mu.polled[b.o.Self] = pollResult{Groups: b.mu.local}
		other.learnStandingsLocked("b", b.mu.machines)
		other.rebuildLocked()
		other.mu.Unlock()
		for name, d := range map[string]*Directory{"b": b, "restarted": NewDirectory(o), "other": other} {
			w, ctx := httptest.NewRecorder(), admin.WithCaller(t.Context(), &conn{peer: hello{Node: "a"}})
			d.dataNodesOnly(http.NotFoundHandler()).ServeHTTP(w, httptest.NewRequestWithContext(ctx, http.MethodPost, "/", nil))
			if got := fmt.Sprint("admin ", w.Code != http.StatusForbidden, ", polled ", d.isDataNode("a")); got != want {
				t.Errorf("%s: got %s, want %s", name, got, want)
			}
		}
	}
	remove := func() error { return b.RemoveMachine(t.Context(), admin.RemoveMachineRequest{Node: "a"}) }
	set("g1", admin.StageLeft)
	set("g2", admin.StageMember)
	if remove() == nil {
		t.Error("a member was removed")
	}
	expect("admin true, polled true")
	set("g2", admin.StageLeft)
	expect("admin false, polled true")
	if err := remove(); err != nil {
		t.Fatal(err)
	}
	expect("admin false, polled false")
	set("g2", admin.StageJoining)
	expect("admin true, polled true")
	set("g2", admin.StageLeft)
	expect("admin false, polled true")
}
