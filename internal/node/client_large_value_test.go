//go:build integration

package node

import (
	"fmt"
	"strings"
	"testing"

	"repld/internal/base/largevalue"
	"repld/test/support/bubble"
)

// A value larger than the write queue does not block other writes. They are appended after it
// before it commits (R12).
// Faults: K7 (a value larger than the queue, while the standby is down)
func TestLargeValueDoesNotBlockWrites(t *testing.T) { bubble.Test(t, testLargeValueDoesNotBlockWrites) }
func testLargeValueDoesNotBlockWrites(t *testing.T) {
	c := newCluster(t, 1, func(_ string, o *Options) {
		o.Limits.QueueBytes, o.Limits.CommitTimeout = largevalue.Threshold/2, waitTimeout
	}, "a", "b")
	c.start()
	c.promote("a")
	c.waitSettled("a")
	c.stop("b")
	a := c.nodes["a"]
	large := strings.Repeat("value ", largevalue.Threshold/3)
	begin, done := a.logEnd().LSN, make(chan error, 2)
	for _, value := range []string{large, "small"} {
		go func() { done <- a.set(value[:5], value) }()
		begin++
		until(t, func() error {
			if at := a.logEnd().LSN; at < begin {
				return fmt.Errorf("the log ends at %d", at)
			}
			return nil
		})
	}
	c.start("b")
	for range 2 {
		if err := mustReceive(t, done, "a write"); err != nil {
			t.Error(err)
		}
	}
	c.waitSettled("a")
	until(t, func() error { // a standby applies a moment after it acked
		for _, m := range c.nodes {
			if m.get("value") != large || m.get("small") != "small" {
				return fmt.Errorf("%s has %d bytes of %d", m.o.Name, len(m.get("value")), len(large))
			}
		}
		return nil
	})
	// The value's memory is released, and it is read from disk when needed.
	a.group.Log.Shed()
	if f, err := a.group.Log.FrameAt(begin - 1); err != nil || int(f.Raw) < len(large) {
		t.Errorf("the frame of the large value: %v", err)
	}
}
