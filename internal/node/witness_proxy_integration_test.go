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
		_, err := person.PauseFailover(t.Context(), admin.PauseFailoverRequest{Reason: "new switch"})
		return err
	})
	if m := c.nodes["a"].group.Maintenance.Status(); m == nil || m.Reason != "new switch" {
		t.Errorf("the active is not paused: %+v", m)
	}
	if out, err := person.Checkpoints(t.Context(), admin.CheckpointsRequest{Node: "b"}, nil); err != nil || out.Node != "b" {
		t.Errorf("checkpoints of b: %+v, %v", out, err)
	}
	if all, err := person.EpochHistory(t.Context()); err != nil || len(all) == 0 || all[0].Holder != "a" {
		t.Errorf("history: %+v, %v", all, err)
	}
	if all, err := (witnessAPI{w}).History(t.Context(), true); err != nil || len(all) > 0 {
		t.Errorf("the witness asks a node that asks it: %+v, %v", all, err)
	}
	if _, err := person.LogFrames(t.Context(), 1, 1); err == nil {
		t.Error("a witness shows the log")
	}
}
