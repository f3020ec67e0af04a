package node

import (
	"errors"
	"syscall"
	"testing"
	"time"

	"repld/test/support/bubble"
	"repld/wal"
)

// R10: a standby exits even if no stream reports the failure of its log. Otherwise it would fail
// each of its promotions.
func TestStandbyWithoutStreamExitsAfterLogFailure(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := newCluster(t, 1, func(_ string, o *Options) { o.Limits.Stall = time.Second }, "a", "b")
		c.start("b")
		b := c.detach("b")
		b.group.Log.Fail(syscall.EIO)
		if err := mustReceive(t, b.ended, "the exit"); !errors.Is(err, wal.ErrFailed) {
			t.Errorf("b exits with %v", err)
		}
	})
}
