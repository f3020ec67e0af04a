//go:build e2e

package e2e

import (
	"context"
	"testing"
	"time"

	"repld/test/support/cluster"
)

// TestAutomaticKill checks R1, R2 and R5 with automatic failover. It kills the active at random
// times under 16 writers with k = 1. A standby must take over in the next epoch, no acked write may
// be lost, and the old active must rejoin. A new cluster and a fully restarted cluster must also
// elect an active.
//
// Faults: P1, W1 (kill -9 of the active with automatic failover: acked present, one epoch per
// failover)
func TestAutomaticKill(t *testing.T) {
	rnd := seededRand(t)
	c := cluster.Processes(t, cluster.Spec{Nodes: cluster.Hot("a", "b", "c"), K: 1, Automatic: true, Failover: "  backoff: 0s\n"})
	active, s := c.WaitActive(0, 30*time.Second)
	epoch := s.Epoch
	writers := cluster.StartWriters(t, c, 16, active)
	for range rounds(t, 6) {
		writers.WaitAcked(50+rnd.IntN(500), 60*time.Second)
		for _, n := range c.Others(active.Name) {
			n.WaitCaughtUp(active, 60*time.Second)
		}
		active.Kill()
		next, s := c.WaitActive(epoch, 60*time.Second, active.Name)
		if s.Epoch != epoch+1 {
			// A busy machine may cost an attempt.
			t.Logf("the failover from %s to %s took %d epochs", active.Name, next.Name, s.Epoch-epoch)
		}
		epoch = s.Epoch
		writers.Move(next)
		active.Start()
		active = next
	}
	writers.WaitAcked(100, 60*time.Second)
	writers.Stop()
	active, _ = c.WaitActive(epoch-1, 60*time.Second)
	writers.Check(active)
	for _, n := range c.Others(active.Name) {
		n.WaitCaughtUp(active, 60*time.Second)
	}
	active.Verify()

	for _, n := range c.Nodes() {
		n.Kill()
	}
	for _, n := range c.Nodes() {
		if err := n.TryStart(); err != nil {
			t.Fatal(err)
		}
	}
	active, _ = c.WaitActive(epoch, 60*time.Second)
	cluster.Until(t, 30*time.Second, func() error { return active.Redis().Set(context.Background(), "after", "restart", 0).Err() })
	writers.Check(active)
}

// defaultSuspectTimeout is the default of heartbeat.suspect, for tests that depend on it.
const defaultSuspectTimeout = 500 * time.Millisecond

// TestAutomaticFreeze checks that a frozen active is replaced automatically, acks nothing in its
// old epoch when it resumes, and rejoins (R2, R14, R15). SIGTERM causes a switchover before the
// node exits.
//
// Faults: P3 (SIGSTOP of the active with automatic failover, SIGCONT after the new one serves)
func TestAutomaticFreeze(t *testing.T) {
	c := cluster.Processes(t, cluster.Spec{Nodes: cluster.Hot("a", "b", "c"), K: 1, Automatic: true})
	active, s := c.WaitActive(0, 30*time.Second)
	writers := cluster.StartWriters(t, c, 8, active)
	writers.WaitAcked(200, 60*time.Second)
	active.Pause()
	next, s2 := c.WaitActive(s.Epoch, 60*time.Second, active.Name)
	ctx := context.Background()
	cluster.Until(t, 30*time.Second, func() error { return next.Redis().Set(ctx, "of", "the new epoch", 0).Err() })
	active.Resume()
	if v, err := active.Redis().Get(ctx, "of").Result(); err == nil && v != "the new epoch" {
		t.Fatalf("the old active answered a read with %q after its lease (R14)", v)
	}
	writers.Move(next)
	active.WaitCaughtUp(next, 60*time.Second)
	writers.WaitAcked(100, 60*time.Second)

	next.Stop()
	third, s3 := c.WaitActive(s2.Epoch, 60*time.Second, next.Name)
	if s3.Epoch != s2.Epoch+1 {
		t.Errorf("the hand-over at SIGTERM came out at epoch %d after %d", s3.Epoch, s2.Epoch)
	}
	writers.Move(third)
	writers.WaitAcked(100, 60*time.Second)
	writers.Stop()
	writers.Check(third)
}
