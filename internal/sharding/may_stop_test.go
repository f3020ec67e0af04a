package sharding

import (
	"context"
	"encoding/json"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"testing"

	"repld/internal/operate/admin"
)

// directoryOfOutsider returns the directory of node x, which does not run g1, a group of a and b.
func directoryOfOutsider(open bool) *Directory {
	d := &Directory{o: Options{Self: Endpoint{Node: "x"}}, relays: map[string]*relay{"g1": {}}}
	d.Network = NewNetwork(d.o)
	d.mu.best = map[string]report{"g1": {GroupPlacement: admin.GroupPlacement{
		Open: open, Members: []admin.GroupMember{{Node: "a", Stage: admin.StageMember}, {Node: "b", Stage: admin.StageMember}},
	}}}
	return d
}

func TestIsOutside(t *testing.T) {
	d := directoryOfOutsider(true)
	if !d.IsOutside("g1", "c") || d.IsOutside("g1", "a") || d.IsOutside("other", "c") {
		t.Error("c must be outside of g1 only, and a must not")
	}
	if directoryOfOutsider(false).IsOutside("g1", "c") {
		t.Error("the members of a group without an active are trusted")
	}
}

// One upgraded member answers for a group. Without one, there is no answer.
func TestRemoteStopCheck(t *testing.T) {
	d := directoryOfOutsider(true)
	serve := func(node string, h http.Handler) {
		s := httptest.NewServer(h)
		t.Cleanup(s.Close)
		d.Network.mu.transports[Endpoint{Node: node}] = &http.Transport{
			DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
				return new(net.Dialer).DialContext(ctx, "tcp", s.Listener.Addr().String())
			},
		}
	}
	serve("a", http.NotFoundHandler())
	serve("b", http.NotFoundHandler())
	if c, answered := d.RemoteStopCheck(t.Context(), "g1", "a"); answered {
		t.Errorf("members of an older release have answered %+v", c)
	}
	why, upgraded := []string{"w does not answer"}, http.NewServeMux()
	upgraded.HandleFunc(admin.GroupPrefix+"g1"+admin.MayStop.Path, func(w http.ResponseWriter, r *http.Request) {
		_ = json.NewEncoder(w).Encode(admin.NewStopCheck(r.FormValue("node"), []admin.GroupStopCheck{{Group: "g1", Why: why}}))
	})
	serve("b", upgraded)
	if c, answered := d.RemoteStopCheck(t.Context(), "g1", "a"); !answered || !slices.Equal(c.Why, why) {
		t.Errorf("answered %v: %+v", answered, c)
	}
}
