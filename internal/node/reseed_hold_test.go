package node

import (
	"context"
	"errors"
	"testing"
	"time"

	"repld/internal/group"
	"repld/internal/operate/admin"
	"repld/internal/testutil/bubble"
)

// R23: an operator reseeds the lagged standby by mistake, interrupts the command and holds the
// node. The snapshot in transfer does not replace the held state.
func TestHoldCancelsReseed(t *testing.T) { bubble.Test(t, testHoldCancelsReseed) }
func testHoldCancelsReseed(t *testing.T) {
	c := startThreeNodes(t, func(name string, o *Options) {
		if name == "c" {
			o.Mode, o.ApplyDelay = group.ModeLagged, time.Hour
		}
	})
	a, lagged := c.nodes["a"], c.nodes["c"]
	a.fill(1 << 20)
	c.waitSettled("a")
	a.group.Sender.SetBulkRate(128 << 10)
	ctx, interrupt := context.WithCancel(t.Context())
	defer interrupt()
	result := make(chan error, 1)
	go func() {
		_, err := lagged.api().Reseed(ctx, admin.ReseedRequest{}, ignore)
		result <- err
	}()
	until(t, func() error {
		if lagged.group.Receiver.Status().Seeding == nil {
			return errors.New("the transfer has not begun")
		}
		return nil
	})
	interrupt()
	if err := mustReceive(t, result, "the end of the command"); err == nil {
		t.Fatal("the reseed ended before it was interrupted")
	}
	held, err := lagged.api().Hold(t.Context(), admin.HoldReplayRequest{}, ignore)
	requireNoError(t, err)

	a.mustSet("after")
	c.waitSettled("a")
	if got := lagged.applied(); got != held.Applied {
		t.Errorf("the state was held at %s, and is at %s", held.Applied, got)
	}
}
