package node

import (
	"errors"
	"strings"
	"testing"

	"repld/internal/group/history"
	"repld/internal/operate/admin"
	"repld/test/support/bubble"
)

// With sync 0 no standby can prove that it is complete, so there is no automatic failover unless
// max_loss allows it. The history then permanently records the loss, the duration and the reason.
func TestMaxLoss(t *testing.T) { bubble.Test(t, testMaxLoss) }
func testMaxLoss(t *testing.T) {
	for _, consent := range []bool{false, true} {
		c, f := newAutoCluster(t, func(_ string, o *Options) {
			o.Sync.K = 0
			if consent {
				o.Failover.MaxLossRecords = 1000
			}
		})
		c.start()
		old := c.waitElected(0)
		c.waitSettled(old)
		c.nodes[old].mustSet("k")
		c.waitSettled(old)
		epoch := c.nodes[old].epoch()
		f.isolate(old, c.others(old)...)
		if !consent {
			until(t, func() error {
				for _, n := range c.others(old) {
					if w := c.nodes[n].group.Voter.WaitReason(); strings.Contains(w, "promotion refused") {
						return nil
					}
				}
				return errors.New("no node says why no node takes over")
			})
			for _, n := range c.others(old) {
				if c.nodes[n].active() {
					t.Errorf("%s took over although acked writes may be missing (R5)", n)
				}
			}
			f.heal()
			continue
		}
		next := c.waitElected(epoch, old)
		taken := c.nodes[next].epoch()
		f.heal()
		c.waitSettled(c.waitElected(epoch))
		for _, n := range c.names {
			var e admin.Epoch
			until(t, func() error {
				all, err := admin.EpochHistory.Run(t.Context(), c.nodes[n].group.API(), admin.Scope{})
				if err != nil {
					return err
				}
				for _, x := range all {
					if uint64(x.Epoch) == taken && x.Source == history.FromLog && x.Millis > 0 {
						e = x
						return nil
					}
				}
				return errors.New("the history does not have the epoch, or not how long it took")
			})
			if e.Holder != next || e.LostFrom != e.From.LSN+1 || !strings.Contains(e.Reason, "max_loss consents") {
				t.Errorf("%s: %+v", n, e)
			}
		}
	}
}
