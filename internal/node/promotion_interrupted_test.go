package node

import (
	"errors"
	"strings"
	"testing"
	"time"

	"repld/internal/operate/admin"
	"repld/test/support/bubble"
)

// An interrupted promotion has already fenced the active, so its error must say so.
func TestInterruptedPromotionNamesItsEpoch(t *testing.T) {
	const granted = "epoch 2 was granted"
	// interrupt returns the error of a promotion of b, during which it calls f.
	interrupt := func(t *testing.T, f func(*cluster)) error {
		c := newCluster(t, 1, nil, "a", "b", "c")
		c.network.delay = func(int) time.Duration { return 10 * time.Millisecond }
		c.start()
		c.promote("a")
		c.waitSettled("a")
		b, failed := c.nodes["b"], make(chan error, 1)
		go func() {
			_, err := b.promote(admin.PromoteRequest{})
			failed <- err
		}()
		until(t, func() error {
			if b.group.Fence.Epoch() < 2 {
				return errors.New("b was granted no epoch")
			}
			return nil
		})
		f(c)
		return <-failed
	}
	expect := func(t *testing.T, err error, cause string) {
		t.Helper()
		if err == nil || !strings.Contains(err.Error(), cause) ||
			!strings.Contains(err.Error(), granted) {
			t.Errorf("got %v, want %q and %q", err, cause, granted)
		}
	}
	bubble.Run(t, "stopped", func(t *testing.T) {
		err := interrupt(t, func(c *cluster) { c.stop("b") })
		expect(t, err, "node b stopped during its promotion")
	})
	bubble.Run(t, "demoted", func(t *testing.T) {
		err := interrupt(t, func(c *cluster) {
			api, req := c.nodes["b"].api(), admin.DemoteRequest{Node: "b"}
			if _, err := admin.Demote.Run(t.Context(), api, req, ignore); err != nil {
				t.Fatal(err)
			}
		})
		expect(t, err, "by hand")
	})
}
