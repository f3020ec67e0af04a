package node

import (
	"context"
	"net"
	"strings"
	"testing"
	"time"

	"repld/test/support/bubble"
	"repld/test/support/testenv"
)

// twoNetworks is like newAutoCluster, with separate networks for heartbeats and data.
func twoNetworks(t *testing.T, tune func(o *Options)) (c *cluster, data *lan) {
	beats := newLAN()
	c, data = newAutoCluster(t, func(name string, o *Options) {
		for i := range o.Peers {
			o.Peers[i].Heartbeat = "beats of " + o.Peers[i].Name
		}
		o.ListenHeartbeat = beats.listen(name)
		o.Dial = func(ctx context.Context, to string) (net.Conn, error) {
			if peer, ok := strings.CutPrefix(to, "beats of "); ok {
				return beats.dialer(name)(ctx, peer)
			}
			return data.dialer(name)(ctx, to)
		}
		if tune != nil {
			tune(o)
		}
	})
	return c, data
}

// Only the active's data network fails. The active keeps its lease over the heartbeat network but
// cannot commit, so it steps down and another node takes over (R12).
//
// Faults: W2 (of the data network alone)
func TestDataNetworkDies(t *testing.T) {
	testenv.Long(t)
	bubble.Test(t, testDataNetworkDies)
}
func testDataNetworkDies(t *testing.T) {
	c, data := twoNetworks(t, func(o *Options) { o.Failover.StepDown = time.Second })
	c.start()
	old := c.waitElected(0)
	c.waitSettled(old)
	c.nodes[old].mustSet("before")
	c.waitSettled(old)
	epoch := c.nodes[old].epoch()
	data.isolate(old, c.others(old)...)
	next := c.waitElected(epoch, old)
	c.nodes[next].mustSet("after")
	data.heal()
	c.waitSettled(next)
	if got := c.nodes[old].get("after"); got != "after" {
		t.Errorf("%s has %q once it is back", old, got)
	}
}
