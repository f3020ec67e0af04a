package node

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"repld/internal/operate/admin"
	"repld/test/support/bubble"
)

// A state that still has readers is not replaced, and the node keeps running (R12).
func TestStateInUseStays(t *testing.T) { bubble.Test(t, testStateInUseStays) }
func testStateInUseStays(t *testing.T) {
	c := startThreeNodes(t, func(_ string, o *Options) { o.Limits.CommitTimeout = 300 * time.Millisecond })
	c.nodes["a"].mustSet("before")
	c.waitSettled("a")
	b := c.nodes["b"]
	if _, err := b.group.State.Acquire(); err != nil {
		t.Fatal(err)
	}
	if err := b.group.Replacer.ReplaceState(t.Context(), "test", "a"); !refused(err) {
		t.Fatalf("replaced under a reader: %v", err)
	}
	b.group.State.Release()
	c.nodes["a"].mustSet("after")
	c.waitSettled("a")
	until(t, func() error {
		if got := b.get("after"); got != "after" {
			return fmt.Errorf("b has %q", got)
		}
		return nil
	})
}

// A node that is waiting to replace its state is not promoted, because it would lose the state
// while active (R5, R12). In either order, some node ends up active.
// Faults: H12 (a promotion at the same time)
func TestStateReplacedOrPromoted(t *testing.T) { bubble.Test(t, testStateReplacedOrPromoted) }
func testStateReplacedOrPromoted(t *testing.T) {
	c := startThreeNodes(t, nil)
	c.nodes["a"].mustSet("acked")
	c.waitSettled("a")
	b := c.nodes["b"]
	resume := b.group.Store.PauseApplier() // a step that takes long
	replaced := make(chan error, 1)
	go func() {
		err := b.group.Replacer.ReplaceState(t.Context(), "test", "a")
		replaced <- err
	}()
	until(t, func() error {
		if b.stateMissingReason() == "" {
			return errors.New("b has not begun")
		}
		return nil
	})
	if _, err := b.promote(admin.PromoteRequest{}); err == nil {
		t.Error("b was promoted while its state was about to go")
	}
	resume()
	if err := <-replaced; err != nil {
		t.Error(err)
	}
	if !c.nodes["a"].active() {
		t.Error("no node is active")
	}
	c.waitSettled("a")
}
