package node

import (
	"fmt"
	"testing"
	"time"

	"repld/test/support/bubble"
)

// A process that was paused as a standby does not reconfirm its epoch after a later promotion,
// because the answers to its fence are newer. Otherwise all writes would wait for the unreachable
// former active.
//
// Faults: P3 (a standby that was paused is promoted)
func TestOldPauseIsForgotten(t *testing.T) { bubble.Test(t, testOldPauseIsForgotten) }
func testOldPauseIsForgotten(t *testing.T) {
	c := startThreeNodes(t, nil)
	b := c.nodes["b"].group
	b.Guard.RecordPause()
	c.promote("b")
	if b.Guard.Paused() {
		t.Error("a pause from before the promotion is still to be looked into")
	}
	c.nodes["b"].mustSet("k")
}

// After a pause, an active skips a peer that was already unreachable if a majority responds. It
// waits for all other peers, and for that one too if there is no majority.
//
// Faults: P3 (the active stalls while a peer is gone)
func TestConfirmSkipsUnreachablePeer(t *testing.T) {
	bubble.Test(t, testConfirmSkipsUnreachablePeer)
}
func testConfirmSkipsUnreachablePeer(t *testing.T) {
	c, f := newAutoCluster(t, nil)
	c.start()
	active := c.waitElected(0)
	c.waitSettled(active)
	g := c.nodes[active].group
	gone, here := c.others(active)[0], c.others(active)[1]
	if g.Gossip.EnoughReplies([]string{here}) {
		t.Fatal("a peer that is well need not answer")
	}
	f.isolate(gone, active, here)
	until(t, func() error {
		if !g.Voter.Suspected(gone) {
			return fmt.Errorf("%s is not suspected", gone)
		}
		return nil
	})
	if g.Gossip.EnoughReplies(nil) {
		t.Fatal("nobody need answer")
	}
	done := make(chan []string, 1)
	go func() { done <- g.Gossip.ExchangeEpochs(t.Context(), 10*waitTimeout, g.Gossip.EnoughReplies) }()
	select {
	case answered := <-done:
		if !contains(answered, here) {
			t.Fatalf("%v answered", answered)
		}
	case <-time.After(waitTimeout):
		t.Fatal("waits for a peer that is silent")
	}
	g.Guard.RecordPause()
	if !g.Gossip.ConfirmStillActive() || g.Guard.Paused() {
		t.Fatalf("%s is not sure to be the active: %s", active, c)
	}
	f.heal()
}
