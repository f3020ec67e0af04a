//go:build integration

package node

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/internal/operate/admin"
	"repld/internal/operate/settings"
	"repld/test/support/bubble"
)

// A node whose peers were deleted serves once the operator has vouched for its former voters (R16).
func TestShrinkByDeletingPeers(t *testing.T) { bubble.Test(t, testShrinkByDeletingPeers) }
func testShrinkByDeletingPeers(t *testing.T) {
	c := newCluster(t, 0, func(_ string, o *Options) {
		onRaft(o)
		withAutoFailover(o)
		o.Sync.K = 1
	}, "a", "b", "c")
	c.start()
	c.promote("a")
	c.waitSettled("a")
	c.nodes["a"].mustSet("kept")
	for _, name := range []string{"b", "c", "a"} {
		c.stop(name)
	}
	alone := newCluster(t, 0, func(_ string, o *Options) { o.Reads = settings.ReadsLinearizable }, "a")
	alone.disks["a"] = c.disks["a"]
	alone.start()
	a := alone.nodes["a"]
	if _, err := a.promote(admin.PromoteRequest{}); !refused(err) {
		t.Fatalf("promotion without consent: %v", err)
	}
	a.mustPromote(admin.PromoteRequest{AllowDataLoss: true})
	if !a.group.Lease.Live() {
		t.Errorf("no lease; former voters %v", a.group.Members.Get().Former)
	}
}

// Voters with new disks run, but cannot vote. The refusal and the status name the way out.
func TestBootstrapWithNewVoters(t *testing.T) { bubble.Test(t, testBootstrapWithNewVoters) }
func testBootstrapWithNewVoters(t *testing.T) {
	c, _ := withWitness(t, nil, "a", "b")
	for _, name := range []string{"a", "b"} {
		c.stop(name)
		c.disks[name] = vfs.NewMem()
	}
	c.start("a", "b")
	a := c.nodes["a"]
	until(t, func() error {
		if _, err := a.promote(admin.PromoteRequest{Bootstrap: true}); !refused(err) || !strings.Contains(err.Error(), "token/raft away on w") {
			return fmt.Errorf("promote: %w", err)
		}
		return nil
	})
	if why := a.group.ClusterStatus(t.Context(), false).TakeOver.Why; !strings.Contains(fmt.Sprint(why),
		"move data/groups/default/token/raft away on w") {
		t.Errorf("status: %q", why)
	}
}

// Wherever a promotion through another node loses its connection, what it reports is true.
func TestForwardedPromotionReportsOutcome(t *testing.T) {
	recovered := false
	for _, step := range []string{"taking the token", "fencing the other", "committing its first"} {
		bubble.Run(t, step, func(t *testing.T) {
			c := startThreeNodes(t, nil)
			r, err := admin.Promote.Run(t.Context(), c.nodes["c"].api(), admin.PromoteRequest{Node: "b"}, func(e admin.Event) {
				if strings.Contains(e.Message, step) {
					c.network.partition()
					c.network.heal()
				}
			})
			time.Sleep(2 * time.Second) // simulated; any promotion ends meanwhile
			if active := c.nodes["b"].active(); (err == nil) != active && (err == nil || !strings.Contains(err.Error(), "outcome is unknown")) {
				t.Errorf("b is active: %t; the command says: %v", active, err)
			}
			recovered = recovered || strings.Contains(fmt.Sprint(r.Notes), "the answer was lost")
		})
	}
	if !recovered {
		t.Error("no promotion succeeded after it had lost its answer")
	}
}
