package node

import (
	"fmt"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/internal/operate/admin"
	"repld/internal/operate/settings"
	"repld/test/support/bubble"
)

// withAutoFailover enables automatic failover.
func withAutoFailover(o *Options) {
	useElections(o, 30*time.Second)
	o.Reads = settings.ReadsLocal
}

// waitSuccessors waits until the status lists want as the nodes that would take over automatically,
// and returns it.
func waitSuccessors(t *testing.T, asked func() admin.ClusterStatus, want ...string) (s admin.ClusterStatus) {
	t.Helper()
	until(t, func() error {
		if s = asked(); s.TakeOver == nil || !slices.Equal(s.TakeOver.Successors, want) {
			return fmt.Errorf("%+v would take over, want %v; alarms %v", s.TakeOver, want, s.Alarms)
		}
		return nil
	})
	return s
}

// With two data nodes and a witness, the standby would take over. Without the witness it could not,
// and every tool reports that in advance (R18).
func TestWitnessDown(t *testing.T) { bubble.Test(t, testWitnessDown) }
func testWitnessDown(t *testing.T) {
	c := newWitnessCluster(t, 1, func(_ string, o *Options) {
		o.Sync.Policy = settings.PolicyShrink
		withAutoFailover(o)
	}, "a", "b")
	w, stop := c.witness(vfs.NewMem())
	c.start("a", "b")
	active := c.waitElected(0)
	standby := map[string]string{"a": "b", "b": "a"}[active]
	ask := func(node string) func() admin.ClusterStatus {
		return func() admin.ClusterStatus { return c.nodes[node].Status(t.Context(), false) }
	}
	waitSuccessors(t, ask(active), standby)
	waitSuccessors(t, ask(standby), standby)
	waitSuccessors(t, func() admin.ClusterStatus { return w.Status(t.Context(), false) }, standby)

	stop()
	for _, n := range []string{active, standby} {
		s := waitSuccessors(t, ask(n))
		if said := strings.Join(s.Alarms, "\n"); !strings.Contains(said, "no node would take over") || !strings.Contains(said, "start w") || len(s.AtRisk.Promotable) > 0 {
			t.Errorf("%s says %v, and that %v may be promoted", n, s.Alarms, s.AtRisk.Promotable)
		}
	}
	until(t, func() error { // a promotion would succeed with the current active's vote
		plan, err := c.nodes[standby].promote(admin.PromoteRequest{Plan: true})
		if err != nil || !plan.Allowed || !strings.Contains(plan.WithoutActive, "start w") {
			return fmt.Errorf("the plan says %+v, %v", plan, err)
		}
		return nil
	})
	until(t, func() error { // monitoring and Sentinel report it too
		if p := (sentinelView{c.nodes[standby].group.Roles, &c.nodes[standby].o}).Topology(); !strings.Contains(p.FailoverBlocker, "start w") {
			return fmt.Errorf("Sentinel clients are told %q", p.FailoverBlocker)
		}
		page := httptest.NewRecorder()
		c.nodes[active].MonitoringHandler().ServeHTTP(page, httptest.NewRequest("GET", "/metrics", nil))
		if want := fmt.Sprintf(`repld_would_take_over{cluster="shop",node="%s"} 0`, active); !strings.Contains(page.Body.String(), want) {
			return fmt.Errorf("metrics have no %s", want)
		}
		return nil
	})
}

// A node whose hook cannot be run is neither forecast as a successor nor a candidate, and does not
// block other candidates. A plan gives the reason (R18).
func TestMissingHookProgram(t *testing.T) { bubble.Test(t, testMissingHookProgram) }
func testMissingHookProgram(t *testing.T) {
	c := newCluster(t, 1, func(name string, o *Options) {
		onRaft(o)
		withAutoFailover(o)
		if name == "b" {
			o.Hooks.PrePromote = []string{"/no/such/fence"}
		}
	}, "a", "b", "c")
	c.start()
	active := c.waitElected(0, "b")
	other := map[string]string{"a": "c", "c": "a"}[active]
	waitSuccessors(t, func() admin.ClusterStatus { return c.nodes[active].Status(t.Context(), false) }, other)
	plan, err := c.nodes["b"].promote(admin.PromoteRequest{Plan: true})
	if err != nil || plan.Allowed || !strings.Contains(strings.Join(plan.Reasons, " "), "/no/such/fence") {
		t.Errorf("the plan says %+v, %v", plan, err)
	}
	c.waitSettled(active)
	epoch := uint64(c.nodes[active].fenceEpoch())
	c.stop(active)
	if next := c.waitElected(epoch); next != other {
		t.Errorf("%s took over, whose hook forbids it", next)
	}
}

// A node is ready only once it counts and other nodes can be stopped, not while it is being seeded.
func TestReadyOnlyAfterSeeding(t *testing.T) { bubble.Test(t, testReadyOnlyAfterSeeding) }
func testReadyOnlyAfterSeeding(t *testing.T) {
	c := newCluster(t, 1, func(_ string, o *Options) { o.Limits.BulkRate = 1 << 20 }, "a", "b", "c")
	c.start()
	c.promote("a")
	c.waitSettled("a")
	c.stop("c")
	for i := range 8 {
		c.nodes["a"].mustSet(fmt.Sprint(i, strings.Repeat("x", 60_000)))
	}
	c.disks["c"] = vfs.NewMem()
	c.start("c")
	g := c.nodes["c"].group
	until(t, func() error {
		err := g.Ready()
		if err == nil && !g.Fence.State().Voter {
			t.Fatal("ready, and does not count")
		}
		return err
	})
}
