//go:build integration

package node

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"repld/failover"
	"repld/internal/operate/admin"
	"repld/test/support/bubble"
)

// A node whose application does not answer hands over to one whose application does.
func TestUnhealthyApplication(t *testing.T) { bubble.Test(t, testUnhealthyApplication) }
func testUnhealthyApplication(t *testing.T) {
	dir := t.TempDir()
	// A node's health check fails while a file with its name exists.
	c, _ := newAutoCluster(t, func(name string, o *Options) {
		o.Probe.Command, o.Probe.Interval, o.Probe.Failures = []string{"test", "!", "-e", filepath.Join(dir, name)}, 20*time.Millisecond, 1
	})
	c.start()
	active := c.waitElected(0)
	c.waitSettled(active)
	epoch := c.nodes[active].epoch()
	requireNoError(t, os.WriteFile(filepath.Join(dir, active), nil, 0o600))
	next := c.waitElected(epoch, active)
	if c.nodes[next].epoch() != epoch+1 {
		t.Fatalf("epoch %d after %d", c.nodes[next].epoch(), epoch)
	}
	c.waitSettled(next)
}

// If only one standby loses contact with the active, its polls keep failing and the epoch does not
// change (W2).
//
// Faults: W2, W3 (one of two standbys receives no heartbeats from the active: no failover)
func TestOneStandbyMissesHeartbeats(t *testing.T) { bubble.Test(t, testOneStandbyMissesHeartbeats) }
func testOneStandbyMissesHeartbeats(t *testing.T) {
	c, f := newAutoCluster(t, nil)
	c.start()
	active := c.waitElected(0)
	c.waitSettled(active)
	epoch := c.nodes[active].epoch()
	isolated := c.others(active)[0]
	f.drop(active, isolated)
	until(t, func() error {
		if n := c.nodes[isolated].group.Voter.VoteRounds(); n < 10 {
			return fmt.Errorf("%s asked %d times", isolated, n)
		}
		return nil
	})
	if now := c.nodes[active].epoch(); now != epoch || !c.nodes[active].active() {
		t.Fatalf("a standby that is isolated disturbed the active: epoch %d after %d: %s", now, epoch, c)
	}
	c.nodes[active].mustSet("still")
	f.heal()
	c.waitSettled(active)
}

// In maintenance mode an active keeps serving without a majority, and with asynchronous replication
// nothing else stops it. max_loss therefore allows no failover until the active knows that
// maintenance has ended.
func TestConsentDuringMaintenance(t *testing.T) { bubble.Test(t, testConsentDuringMaintenance) }
func testConsentDuringMaintenance(t *testing.T) {
	c, f := newAutoCluster(t, func(_ string, o *Options) { o.Sync.K, o.Failover.MaxLossRecords = 0, 1000 })
	c.start()
	old := c.waitElected(0)
	c.waitSettled(old)
	epoch := c.nodes[old].epoch()
	pause := func(n string, resume bool) {
		t.Helper()
		if _, err := admin.PauseFailover.Run(t.Context(), c.nodes[n].group.API(), admin.PauseFailoverRequest{Resume: resume, Reason: "test"}, nil); err != nil {
			t.Fatal(err)
		}
	}
	pause(old, false)
	f.isolate(old, c.others(old)...)
	pause(c.others(old)[0], true)
	until(t, func() error {
		for _, n := range c.others(old) {
			if strings.Contains(c.nodes[n].group.Voter.WaitReason(), "since before maintenance ended") {
				return nil
			}
		}
		return fmt.Errorf("no node says why there is no failover: %s", c)
	})
	c.nodes[old].mustSet("still")
	f.heal()
	// A failover may already have been under way when the active became reachable again.
	until(t, func() error {
		for _, n := range c.names {
			switch g := c.nodes[n].group; {
			case g.Runner.Role() != failover.RoleStandby && g.Runner.Role() != failover.RoleActive:
				return fmt.Errorf("%s is %s", n, g.Runner.Role())
			case g.Maintenance.Status() != nil:
				return fmt.Errorf("%s does not learn that maintenance is over", n)
			case g.Voter.ActiveInMaintenance() != "":
				// Isolating the active before it has confirmed this would disable max_loss.
				return fmt.Errorf("%s has not heard from the active that maintenance is over", n)
			}
		}
		return nil
	})
	old = c.waitElected(epoch - 1)
	c.waitSettled(old)
	epoch = c.nodes[old].epoch()
	f.isolate(old, c.others(old)...)
	c.waitElected(epoch, old) // allowed by max_loss
}

// Heartbeats get through while the replication sessions are completely stalled. Writes wait, but no
// node is suspected and the lease stays valid.
//
// Faults: W6 (bulk traffic stalls the sessions; heartbeats have connections of their own)
func TestHeartbeatsPassBulk(t *testing.T) { bubble.Test(t, testHeartbeatsPassBulk) }
func testHeartbeatsPassBulk(t *testing.T) {
	c, f := newAutoCluster(t, nil)
	c.start()
	active := c.waitElected(0)
	c.waitSettled(active)
	a := c.nodes[active].group
	epoch := c.nodes[active].epoch()
	end := f.stall()
	defer end()
	wrote := make(chan error, 1)
	go func() { wrote <- c.nodes[active].set("big", strings.Repeat("x", 1<<20)) }()
	began, lived := time.Now(), a.Lease.ExpiresAt()
	until(t, func() error {
		for _, n := range c.names {
			if s := c.nodes[n].group.Voter.Suspects(); len(s) > 0 {
				t.Fatalf("%s suspects %v behind bulk traffic", n, s)
			}
		}
		if until := a.Lease.ExpiresAt(); until-lived < failover.Mono(4*time.Second) {
			return fmt.Errorf("the lease was extended by %s in %s", time.Duration(until-lived), time.Since(began))
		}
		return nil
	})
	select {
	case err := <-wrote:
		t.Fatalf("the sessions were not stalled: a write was answered: %v", err)
	default:
	}
	end()
	<-wrote
	if !a.Active() || c.nodes[active].epoch() != epoch {
		t.Fatalf("bulk traffic caused a failover: %s", c)
	}
}
