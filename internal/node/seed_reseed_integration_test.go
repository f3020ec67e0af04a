//go:build integration

package node

import (
	"errors"
	"testing"

	"repld/internal/operate/admin"
	"repld/test/support/bubble"
)

// R23: whether the active fails before a reseed or during the transfer, the standby keeps its state
// and is promoted without consent to data loss.
func TestReseedKeepsLastCopy(t *testing.T) {
	for _, when := range []string{"before", "during"} {
		bubble.Run(t, when, func(t *testing.T) {
			c := newCluster(t, 1, withSmallLog(128<<10), "a", "b")
			c.start()
			c.promote("a")
			a, b := c.nodes["a"], c.nodes["b"]
			a.mustSet("acked")
			a.fill(1 << 20)
			c.waitSettled("a")
			a.group.Sender.SetBulkRate(128 << 10)
			if when == "before" {
				c.stop("a")
			}
			result := make(chan error, 1)
			go func() {
				_, err := admin.Reseed.Run(t.Context(), b.api(), admin.ReseedRequest{}, ignore)
				result <- err
			}()
			if when == "during" {
				until(t, func() error {
					if b.group.Receiver.Status().Seeding == nil {
						return errors.New("the transfer has not begun")
					}
					return nil
				})
				c.stop("a")
			}
			if err := mustReceive(t, result, "the end of the reseed"); err == nil {
				t.Fatal("the reseed succeeded without an active")
			}
			until(t, func() error {
				_, err := b.promote(admin.PromoteRequest{Sync: new(0)})
				return err
			})
			if got := b.get("acked"); got != "acked" {
				t.Errorf("the acknowledged key is %q", got)
			}
		})
	}
}
