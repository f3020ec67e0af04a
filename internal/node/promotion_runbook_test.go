package node

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"repld/internal/operate/admin"
	"repld/test/support/bubble"
	"repld/test/support/testenv"
)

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
