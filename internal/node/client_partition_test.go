package node

import (
	"errors"
	"io"
	"os"
	"strings"
	"testing"
	"time"

	"repld/test/support/bubble"
	"repld/test/support/testenv"
)

// These tests run in simulated time.

func (c *client) send(request string) {
	c.t.Helper()
	requireNoError(c.t, c.conn.SetDeadline(time.Now().Add(waitTimeout)))
	_, err := io.WriteString(c.conn, request+"\r\n")
	requireNoError(c.t, err)
}

// skipTo reads up to a line that begins with prefix, for at most limit.
func (c *client) skipTo(prefix string, limit time.Duration) error {
	requireNoError(c.t, c.conn.SetDeadline(time.Now().Add(limit)))
	for {
		if line, err := c.r.ReadString('\n'); err != nil || strings.HasPrefix(line, prefix) {
			return err
		}
	}
}

// trackingClient returns a client that has read the key k with CLIENT TRACKING.
func (m *testNode) trackingClient(t *testing.T) *client {
	c := m.client(t)
	c.send("HELLO 3\r\nCLIENT TRACKING ON\r\nGET k\r\nPING")
	requireNoError(t, c.skipTo("+PONG", waitTimeout))
	return c
}

// forwardingCluster starts three nodes that forward, and names the active and a standby.
func forwardingCluster(t *testing.T) (c *cluster, f *lan, active, standby string) {
	c, f = newAutoCluster(t, func(_ string, o *Options) {
		o.Forward = true
		useDefaultHeartbeats(o)
	})
	c.start()
	active = c.waitElected(0)
	c.waitSettled(active)
	time.Sleep(time.Second) // until the standbys know that the active accepts writes
	return c, f, active, c.others(active)[0]
}

// R14: caches are invalidated within the lease, however polls and heartbeats are aligned.
func TestInvalidationWithinLease(t *testing.T) {
	for offset := time.Duration(0); offset < 100*time.Millisecond; offset += 30 * time.Millisecond {
		bubble.Run(t, offset.String(), func(t *testing.T) {
			c, f, active, standby := forwardingCluster(t)
			time.Sleep(offset)
			clients := []*client{c.nodes[active].trackingClient(t), c.nodes[standby].trackingClient(t)}
			time.Sleep(110*time.Millisecond - offset)
			c.nodes[active].mustSet("other")
			f.isolate(active, c.others(active)...)
			defer f.heal()
			end := time.Now().Add(c.nodes[active].o.Failover.Lease)
			for _, client := range clients {
				requireNoError(t, client.skipTo("invalidate", time.Until(end)))
			}
		})
	}
}

// A quiesced group has no lease and few heartbeats, but does not count as isolated.
func TestQuiescingKeepsCaches(t *testing.T) {
	testenv.Long(t)
	bubble.Test(t, testQuiescingKeepsCaches)
}
func testQuiescingKeepsCaches(t *testing.T) {
	all := startIdleGroups(t, 3, nil)
	g := all[0]
	clients := []*client{g.nodes["a"].trackingClient(t), g.nodes["b"].trackingClient(t)}
	waitQuiesced(t, all...)
	for range 2 {
		for i, c := range clients {
			if err := c.skipTo("invalidate", 3*time.Second); !errors.Is(err, os.ErrDeadlineExceeded) {
				t.Errorf("client %d was invalidated: %v", i, err)
			}
		}
		g.nodes["a"].mustSet("other") // wakes the group
	}
	waitQuiesced(t, all...)
	for _, g := range all {
		g.isolate("b", "a", "w")
		defer g.lan.heal()
	}
	requireNoError(t, clients[1].skipTo("invalidate", g.nodes["b"].o.Failover.Lease))
}

// R21: a blocking pop continues on the next active, even if newer saved replies have expired in the
// meantime.
func TestLongPopSurvivesFailover(t *testing.T) {
	testenv.Long(t)
	bubble.Test(t, testLongPopSurvivesFailover)
}
func testLongPopSurvivesFailover(t *testing.T) {
	c, f, active, standby := forwardingCluster(t)
	worker, other := c.nodes[standby].client(t), c.nodes[standby].client(t)
	worker.send("BLPOP jobs 0")
	time.Sleep(time.Second)
	for _, want := range []string{":1", ":2", ":3"} {
		other.ask(`EVAL "return redis.call('incr', 'n')" 0`, want)
	}
	time.Sleep(85 * time.Second)
	if result, err := c.nodes[active].compareDigests(t.Context()); err != nil || !result.OK {
		t.Errorf("verify with a watermark: %+v, %v", result, err)
	}
	epoch := c.nodes[active].epoch()
	f.isolate(active, c.others(active)...)
	defer f.heal()
	next := c.waitElected(epoch, active)
	c.nodes[next].client(t).ask("RPUSH jobs first", ":1")
	requireNoError(t, worker.skipTo("first", waitTimeout))
}
