//go:build integration

package node

import (
	"fmt"
	"testing"
	"time"

	"repld/internal/group"
	"repld/test/support/bubble"
)

// R30: with heartbeat.suspect raised to match, a slow network elects an active and its successor.
func TestSlowNetworkElects(t *testing.T) { bubble.Test(t, testSlowNetworkElects) }
func testSlowNetworkElects(t *testing.T) {
	f := newLAN()
	f.delay = func(int) time.Duration { return 350 * time.Millisecond }
	c := newAutoClusterOn(t, f, func(_ string, o *Options) {
		useDefaultHeartbeats(o)
		o.Token, o.Raft = nil, &group.RaftOptions{}
		o.Heartbeat.Suspect, o.Failover.Lease = 4*time.Second, 4*time.Second
	}, "a", "b", "c")
	c.start()
	old := c.waitElected(0)
	c.waitSettled(old)
	epoch := c.nodes[old].epoch()
	f.isolate(old, c.others(old)...)
	requireNoError(t, c.nodes[c.waitElected(epoch, old)].set("k", "v"))
}

// R14: with heartbeat.proxied, a node whose connections end and are refused is only suspected.
func TestProxiedNodeIsNotProvenDead(t *testing.T) { bubble.Test(t, testProxiedNodeIsNotProvenDead) }
func testProxiedNodeIsNotProvenDead(t *testing.T) {
	c, _ := newAutoCluster(t, func(name string, o *Options) { o.Heartbeat.Proxied = name == "a" })
	c.start()
	c.waitSettled(c.waitElected(0))
	c.stop("c")
	proxied, direct := c.nodes["a"].group.Voter, c.nodes["b"].group.Voter
	until(t, func() error {
		if !proxied.Suspected("c") || !direct.ProvenDead("c") {
			return fmt.Errorf("the end of c is not detected: %s", c)
		}
		return nil
	})
	if proxied.ProvenDead("c") {
		t.Error("a refusal counts as proof behind a proxy")
	}
}
