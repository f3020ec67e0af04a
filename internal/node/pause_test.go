package node

import (
	"fmt"
	"testing"
	"time"

	"repld/test/bubble"
)

// A process that was paused as a standby does not reconfirm its epoch after a later promotion,
// because the answers to its fence are newer. Otherwise all writes would wait for the unreachable
// former active.
//
// Faults: P3 (a standby that stood still is promoted)
func TestOldPauseIsForgotten(t *testing.T) { bubble.Test(t, testOldPauseIsForgotten) }
func testOldPauseIsForgotten(t *testing.T) {
	c := three(t, nil)
	b := c.nodes["b"].group
	b.Guard.Suspect()
	c.promote("b")
	if b.Guard.Paused() {
		t.Error("a pause from before the promotion is still to be looked into")
	}
	c.nodes["b"].mustSet("k")
}

// After a pause, an active skips a peer that was already unreachable if a majority responds. It
// waits for all other peers, and for that one too if there is no majority.
//
// Faults: P3 (the active stands still while a peer is gone)
func TestConfirmDoesNotWaitForTheSilent(t *testing.T) {
	bubble.Test(t, testConfirmDoesNotWaitForTheSilent)
}
func testConfirmDoesNotWaitForTheSilent(t *testing.T) {
	c, f := automatic(t, nil)
	c.start()
	active := c.elected(0)
	c.settled(active)
	g := c.nodes[active].group
	gone, here := c.others(active)[0], c.others(active)[1]
	if g.Gossip.SaysEnough([]string{here}) {
		t.Fatal("a peer that is well need not answer")
	}
	f.isolate(gone, active, here)
	until(t, func() error {
		if !g.Voter.Suspected(gone) {
			return fmt.Errorf("%s is not suspected", gone)
		}
		return nil
	})
	if g.Gossip.SaysEnough(nil) {
		t.Fatal("nobody need answer")
	}
	done := make(chan []string, 1)
	go func() { done <- g.Gossip.AskEpochs(t.Context(), 10*patience, g.Gossip.SaysEnough) }()
	select {
	case answered := <-done:
		if !contains(answered, here) {
			t.Fatalf("%v answered", answered)
		}
	case <-time.After(patience):
		t.Fatal("waits for a peer that is silent")
	}
	g.Guard.Suspect()
	if !g.Gossip.Confirm() || g.Guard.Paused() {
		t.Fatalf("%s is not sure to be the active: %s", active, c)
	}
	f.heal()
}
