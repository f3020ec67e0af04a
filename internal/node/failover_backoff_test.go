//go:build integration

package node

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"repld/internal/operate/admin"
	"repld/test/support/bubble"
)

func TestBackoffIgnoresSwitchoversAndNamesRemedy(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c, _ := startShrinkingPair(t, func(_ string, o *Options) { o.Failover.Backoff = time.Minute })
		for range 4 {
			c.makeActive("b")
			c.makeActive("a")
		}
		b := c.nodes["b"]
		waits := func() bool {
			return strings.Contains(b.nodeStatus().Failover.Waiting, "run replctl promote b")
		}
		failures := 0
		for ; !waits() && failures < 30; failures++ {
			active := c.nodes[c.waitElected(0)]
			c.waitSettled(active.o.Name)
			requireNoError(t, active.group.Runner.Demote(t.Context(), "test"))
			until(t, func() error {
				if waits() || b.active() || c.nodes["a"].active() {
					return nil
				}
				return fmt.Errorf("no election: %s", c)
			})
		}
		if failures <= 5 || !waits() {
			t.Fatalf("after %d failures, b reports: %s", failures, b.nodeStatus().Failover.Waiting)
		}
		b.mustPromote(admin.PromoteRequest{})
		c.expectServing("b")
	})
}
