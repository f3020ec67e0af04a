package node

import (
	"context"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/internal/group/peers"
	"repld/internal/operate/admin"
	"repld/test/support/bubble"
	"repld/test/support/testenv"
)

// R5, R11: b's directory is restored from an older copy while all nodes are down. The copy looks
// valid, but c remembers b's position. So b does not count until it has caught up from an active,
// and no write that it acked is lost without consent.
// Faults: H2 (restored while no active runs)
func TestOlderCopy(t *testing.T) { bubble.Test(t, testOlderCopy) }
func testOlderCopy(t *testing.T) {
	c := newCluster(t, 1, nil, "a", "b", "c")
	c.start()
	c.promote("a")
	c.waitSettled("a")
	c.nodes["a"].mustSet("one")
	c.waitSettled("a")
	c.stop("b")
	older := c.copyOfDisk("b")
	c.start("b")
	c.waitSettled("a")
	c.nodes["a"].mustSet("two")
	c.waitSettled("a")
	until(t, func() error {
		has := c.nodes["b"].group.Log.Durable()
		if saw := c.nodes["c"].group.PeerPositions.All()["b"].Position; saw != has {
			return fmt.Errorf("c saw b at %v, it is at %v", saw, has)
		}
		return nil
	})
	for _, n := range c.names {
		c.stop(n)
	}
	c.disks["b"] = older
	c.start("b", "c")
	for n, why := range map[string]string{"b": "older copy", "c": "2 of [b c]"} {
		until(t, func() error {
			_, err := c.nodes[n].promote(admin.PromoteRequest{})
			switch {
			case err == nil:
				t.Fatalf("%s was promoted: %s", n, c)
			case !strings.Contains(err.Error(), why):
				return fmt.Errorf("promote %s: %w", n, err)
			}
			return nil
		})
	}
	c.start("a")
	c.promote("c")
	c.waitSettled("c")
	c.stop("a")
	c.promote("b") // it has caught up: together with c it is enough
	c.waitSettled("b")
	if got := c.nodes["b"].get("two"); got != "two" {
		t.Errorf("what b had acked is %q", got)
	}
}

// This is TestOlderCopy with two data nodes, where only the witness remembers b's position. A
// promotion with consent succeeds and reports the loss.
// Faults: H2 (restored while no active runs)
func TestOlderCopyBesideAWitness(t *testing.T) { bubble.Test(t, testOlderCopyBesideAWitness) }
func testOlderCopyBesideAWitness(t *testing.T) {
	c := newWitnessCluster(t, 1, nil, "a", "b")
	w, _ := c.witness(vfs.NewMem())
	c.start("a", "b")
	c.promote("a")
	c.waitSettled("a")
	c.nodes["a"].mustSet("one")
	c.waitSettled("a")
	c.stop("b")
	older := c.copyOfDisk("b")
	c.start("b")
	c.waitSettled("a")
	c.nodes["a"].mustSet("two")
	c.waitSettled("a")
	until(t, func() error {
		has := c.nodes["b"].group.Log.Durable()
		if saw := w.peerPositions.All()["b"].Position; saw != has {
			return fmt.Errorf("the witness saw b at %v, it is at %v", saw, has)
		}
		return nil
	})
	c.stop("a")
	c.stop("b")
	c.disks["b"] = older
	c.start("b")
	until(t, func() error { // or b would survey no peer and take an epoch that it cannot start
		if names := peers.ConnectedPeers(c.nodes["b"].group.Peers.Mesh); len(names) != 1 {
			return fmt.Errorf("b is connected with %v", names)
		}
		return nil
	})
	none := 0
	until(t, func() error {
		_, err := c.nodes["b"].promote(admin.PromoteRequest{Sync: &none})
		switch {
		case err == nil:
			t.Fatalf("b was promoted: %s", c)
		case !strings.Contains(err.Error(), "w saw it at"):
			return fmt.Errorf("promote b: %w", err)
		}
		return nil
	})
	c.start("a")
	c.promote("a")
	c.waitSettled("a")
	if got := c.nodes["b"].get("two"); got != "two" {
		t.Errorf("what b had acked is %q", got)
	}
}

// Over a slow link, a late answer has seen more of a log than its owner reported just before. That
// is not a rollback (R11), so the status lists promotable nodes and a switchover succeeds under
// write load.
func TestSurveyAnswersAtDifferentTimes(t *testing.T) {
	testenv.Long(t)
	t.Run("status", func(t *testing.T) {
		bubble.Test(t, func(t *testing.T) {
			c := startWritingOverSlowLink(t, 1, "a", "c")
			for range 10 {
				if s := c.nodes["a"].Status(t.Context(), false); !slices.Equal(s.AtRisk.Promotable, []string{"b", "c"}) {
					t.Fatalf("%v may be promoted: %+v", s.AtRisk.Promotable, s.TakeOver)
				}
			}
		})
	})
	t.Run("switchover", func(t *testing.T) {
		bubble.Test(t, func(t *testing.T) {
			c := startWritingOverSlowLink(t, 0, "b", "c")
			if _, err := c.nodes["a"].group.Handover.Run(t.Context(), "b", "", nil); err != nil {
				t.Fatal(err)
			}
		})
	})
}

// startWritingOverSlowLink starts a, b and c, with x and y 60 ms apart, and writes to a until the
// test ends.
func startWritingOverSlowLink(t *testing.T, k int, x, y string) (c *cluster) {
	c = newCluster(t, k, func(name string, o *Options) {
		o.Dial = func(ctx context.Context, to string) (net.Conn, error) {
			if name == x && to == y || name == y && to == x {
				return c.network.dial(ctx, name, to, func(int) time.Duration { return 60 * time.Millisecond })
			}
			return c.network.dial(ctx, name, to, lanDelay)
		}
	}, "a", "b", "c")
	c.start()
	c.promote("a")
	c.waitSettled("a")
	until(t, func() error {
		if c.nodes[x].group.PeerPositions.All()[y].Position.LSN == 0 {
			return fmt.Errorf("%s has not heard %s", x, y)
		}
		return nil
	})
	var writer sync.WaitGroup
	t.Cleanup(writer.Wait)
	a := c.nodes["a"]
	writer.Go(func() {
		for tick := time.Tick(5 * time.Millisecond); t.Context().Err() == nil; <-tick {
			_ = a.set("k", "v") // refused once it has handed over
		}
	})
	return c
}
