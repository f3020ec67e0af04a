package node

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/internal/operate/admin"
	"repld/internal/operate/settings"
	"repld/test/support/bubble"
	"repld/test/support/testenv"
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

// With a token in a shared folder, the last survivor serves without a majority once the operator
// has consented. Automatic failover works again when the others are back.
func TestLastSurvivorWithTokenFolder(t *testing.T) {
	testenv.Long(t)
	for name, after := range map[string]time.Duration{"still active": time.Second, "stepped down": 20 * time.Second} {
		bubble.Run(t, name, func(t *testing.T) {
			c, _ := newAutoCluster(t, nil)
			c.start()
			name := c.waitElected(0)
			c.waitSettled(name)
			survivor, lost := c.nodes[name], c.others(name)
			for _, n := range lost {
				c.stop(n)
			}
			time.Sleep(after) // simulated
			if _, err := survivor.promote(admin.PromoteRequest{Sync: new(0)}); !refused(err) || !strings.Contains(err.Error(), "--sync 0 --allow-data-loss") {
				t.Fatalf("promotion without consent: %v", err)
			}
			survivor.mustPromote(admin.PromoteRequest{Sync: new(0), AllowDataLoss: true, Plan: true})
			if survivor.group.Maintenance.Get().On {
				t.Fatal("a refusal or a dry run has paused failover")
			}
			survivor.mustPromote(admin.PromoteRequest{Sync: new(0), AllowDataLoss: true})
			time.Sleep(time.Minute)
			survivor.mustSet("alone")
			c.start(lost...)
			waitSuccessors(t, func() admin.ClusterStatus { return survivor.Status(t.Context(), false) }, lost...)
			c.stop(name)
			c.waitElected(0, name)
		})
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

// Wherever a switchover is interrupted, what it reports is true.
func TestSwitchoverReportsOutcome(t *testing.T) {
	testenv.Long(t)
	for step := range 8 {
		bubble.Run(t, fmt.Sprint(step), func(t *testing.T) {
			c := startThreeNodes(t, nil)
			a, b := c.nodes["a"], c.nodes["b"]
			a.mustSet("k")
			c.waitSettled("a")
			interrupted := make(chan struct{})
			_, err := admin.Switchover.Run(t.Context(), a.api(), admin.SwitchoverRequest{To: "b"}, func(e admin.Event) {
				if !strings.Contains(e.Message, "has everything") {
					return
				}
				go func() {
					defer close(interrupted)
					time.Sleep(time.Duration(step) * lanDelay(0))
					c.network.partition()
					c.network.heal()
				}()
			})
			mustReceive(t, interrupted, "the interruption")
			time.Sleep(2 * time.Second) // simulated; any promotion ends meanwhile
			if (err == nil) != b.active() {
				t.Errorf("b is active: %t; the command says: %v", b.active(), err)
			}
		})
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

// The status names an active that lacks its lease or its synchronous standbys.
func TestStatusShowsNoService(t *testing.T) {
	testenv.Long(t)
	for want, localReads := range map[string]bool{"lease": false, "synchronous standbys": true} {
		bubble.Run(t, want, func(t *testing.T) {
			c := startThreeNodes(t, func(_ string, o *Options) { o.Reads = readsOf(localReads) })
			expect := func(want string) {
				until(t, func() error {
					if got := c.nodes["a"].nodeStatus().NotServing; !strings.Contains(got, want) || want == "" && got != "" {
						return fmt.Errorf("not serving: %q, want %q", got, want)
					}
					if raised := c.nodes["a"].group.Alarms.HasClusterWide("not-serving a"); raised != (want != "") {
						return fmt.Errorf("the alarm is raised: %t", raised)
					}
					return nil
				})
			}
			expect("")
			c.stop("b")
			c.stop("c")
			expect(want)
			c.start("b")
			expect("")
		})
	}
}

// A held node never reaches the marker of a verification, so nobody waits for it.
func TestVerifySkipsHeldNode(t *testing.T) { bubble.Test(t, testVerifySkipsHeldNode) }
func testVerifySkipsHeldNode(t *testing.T) {
	c := startThreeNodes(t, laggedC)
	requireNoError(t, c.nodes["c"].group.Hold.Begin("test"))
	for _, asked := range []string{"a", "c"} {
		ctx, cancel := context.WithTimeout(t.Context(), waitTimeout)
		v, err := c.nodes[asked].compareDigests(ctx)
		cancel()
		if err != nil || v.OK || !strings.Contains(fmt.Sprint(v.Nodes), "is held") {
			t.Errorf("on %s: %+v, %v", asked, v, err)
		}
	}
}
