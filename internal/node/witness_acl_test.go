package node

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/failover"
	"repld/internal/group/peers"
	"repld/internal/group/salvage"
	"repld/internal/operate/admin"
	"repld/test/support/bubble"
)

// A witness's certificate gives no access to data. Streams and calls that carry data are rejected
// and logged, while the witness's own work continues.
// Security: SEC4.
func TestWitnessReachesNoData(t *testing.T) { bubble.Test(t, testWitnessReachesNoData) }
func testWitnessReachesNoData(t *testing.T) {
	c := newWitnessCluster(t, 1, nil, "a", "b")
	w, _ := c.witness(vfs.NewMem())
	c.start("a", "b")
	c.promote("a")
	c.nodes["a"].mustSet("secret")
	expectNoDataAccess(t, w)
	if got := fmt.Sprint(w.Status(context.Background(), false).Active); got != "a" {
		t.Errorf("the witness names %q as the active", got)
	}
	all, _ := c.nodes["a"].events.Since(0, 0)
	said := 0
	for _, e := range all {
		if e.Msg == "stream of a witness refused" {
			said++
		}
	}
	if said != 3 {
		t.Errorf("%d events on refused streams", said)
	}
}

// expectNoDataAccess makes the witness request data from node a by every route.
func expectNoDataAccess(t *testing.T, w *Witness) {
	t.Helper()
	until(t, func() error {
		if !w.mesh.Connected("a") {
			return errors.New("the witness has no session with a")
		}
		return nil
	})
	for _, kind := range []string{peers.StreamLinks, peers.StreamLog, "of-a-later-version"} {
		s, err := w.mesh.Open(t.Context(), "a", kind, "default")
		if err != nil {
			t.Fatal(err)
		}
		_ = s.SetReadDeadline(time.Now().Add(waitTimeout))
		if b, err := io.ReadAll(s); err != nil || len(b) > 0 {
			t.Errorf("stream of kind %s: %q, %v", kind, b, err)
		}
		_ = s.Close()
	}
	for _, path := range []string{peers.PathFrames + "?lsn=0&hash=0&to=1", salvage.PeerSuffix + "x", peers.PathAdmin + admin.LogFrames.Path, peers.PathAdmin + admin.DivergedSuffixes.Path, peers.PathAdmin + admin.PathEvents} {
		r, err := w.peers.Get(t.Context(), "a", path)
		var refused *peers.Error
		if !errors.As(err, &refused) || refused.Status != http.StatusForbidden {
			t.Errorf("%s: %v", path, err)
		}
		if err == nil {
			_ = r.Body.Close()
		}
	}
}

// A witness whose record lists itself and a new name as data nodes cannot give either that role,
// even through another node or across a restart. Only an operator can.
// Security: SEC4.
// Faults: M7 (a false membership record on a running witness)
func TestWitnessGivesNoDataRole(t *testing.T) { bubble.Test(t, testWitnessGivesNoDataRole) }
func testWitnessGivesNoDataRole(t *testing.T) {
	c := newWitnessCluster(t, 1, nil, "a", "b")
	w, _ := c.witness(vfs.NewMem())
	c.start("a", "b")
	c.promote("a")
	until(t, func() error {
		if w.members.Get().Holder != "a" {
			return errors.New("the witness has no terms")
		}
		return nil
	})
	requireNoError(t, w.members.Change(func(now *failover.Members) *failover.Members {
		wrong := *now
		wrong.Change, wrong.Moved = now.Change+10, true
		wrong.Roster = failover.Roster{{Name: "a", Addr: "a"}, {Name: "b", Addr: "b"}, {Name: "w", Addr: "w"}, {Name: "x", Addr: "x"}}
		return &wrong
	}))
	c.nodes["a"].waitForAlarmText("only a witness reports node w as a data node")
	expectNoDataAccess(t, w)
	if s, err := c.nodes["a"].mesh.Open(t.Context(), "w", peers.StreamLog, "default"); err == nil {
		t.Errorf("a would take a log from the witness: %v", s.Close())
	}
	c.stop("b")
	c.start("b")
	for _, n := range []string{"a", "b"} {
		c.nodes[n].waitForAlarmText("only a witness reports node x as a data node")
		if data := c.nodes[n].o.DataPeers(); len(data) != 1 {
			t.Errorf("%s has the data peers %v", n, data)
		}
	}
	if _, err := c.nodes["b"].add("x"); err != nil {
		t.Fatal(err)
	}
	until(t, func() error {
		if data := fmt.Sprint(c.nodes["a"].o.DataPeers()); data != "[b x]" {
			return fmt.Errorf("a has the data peers %s", data)
		}
		return nil
	})
}
