//go:build integration

package node

import (
	"context"
	"net"
	"net/http/httptest"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/internal/operate/admin"
)

// A witness proxies requests that need data to a data node, but serves its own event journal.
func TestWitnessProxiesRequests(t *testing.T) {
	realClocks(t)
	c := newWitnessCluster(t, 1, nil, "a", "b")
	w, _ := c.witness(vfs.NewMem())
	at := httptest.NewServer(w.AdminHandler())
	t.Cleanup(at.Close)
	person := admin.NewClientDial("w", func(ctx context.Context) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "tcp", at.Listener.Addr().String())
	})
	t.Cleanup(person.Close)
	c.start("a", "b")
	c.promote("a")
	until(t, func() error {
		_, err := admin.PauseFailover.Call(t.Context(), person, admin.PauseFailoverRequest{Reason: "new switch"}, nil)
		return err
	})
	if m := c.nodes["a"].group.Maintenance.Status(); m == nil || m.Reason != "new switch" {
		t.Errorf("the active is not paused: %+v", m)
	}
	if out, err := admin.Checkpoints.Call(t.Context(), person, admin.CheckpointsRequest{Node: "b"}, nil); err != nil || out.Node != "b" {
		t.Errorf("checkpoints of b: %+v, %v", out, err)
	}
	if all, err := admin.EpochHistory.Call(t.Context(), person, admin.Scope{}); err != nil || len(all) == 0 || all[0].Holder != "a" {
		t.Errorf("history: %+v, %v", all, err)
	}
	if all, err := admin.EpochHistory.Run(t.Context(), w.admin, admin.Scope{Local: true}); err != nil || len(all) > 0 {
		t.Errorf("the witness asks a node that asks it: %+v, %v", all, err)
	}
	if _, err := admin.LogFrames.Call(t.Context(), person, admin.LogRange{From: 1, To: 1}); err == nil {
		t.Error("a witness shows the log")
	}
}
