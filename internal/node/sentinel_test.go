package node

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"repld/test/support/bubble"
)

// R14: an isolated active names itself only while its lease is valid, and no node names it once
// another one accepts writes. Every node in contact with a majority then names the new active, as
// does the old one after it reconnects.
//
// Faults: W1 (the active isolated: which node the Sentinel endpoints report)
func TestSentinelFollowsTheLease(t *testing.T) { bubble.Test(t, testSentinelFollowsTheLease) }
func testSentinelFollowsTheLease(t *testing.T) {
	c, f := newAutoCluster(t, func(name string, o *Options) {
		o.AdvertisedAddr, o.Sentinel.Announce = name+":6379", name+":26379"
		o.Heartbeat.Epochs = time.Second // so that its view of a majority outlasts the lease
	})
	c.start()
	old := c.waitElected(0)
	c.waitSettled(old)
	view := func(n string) sentinelView { return sentinelView{c.nodes[n].group.Roles, &c.nodes[n].o} }
	named := func(n string) string {
		if p := view(n).Topology(); p.HasQuorum && p.Writable {
			return p.Active.Node
		}
		return ""
	}
	agree := func(on string, nodes ...string) {
		t.Helper()
		until(t, func() error {
			for _, n := range nodes {
				if got := named(n); got != on {
					return fmt.Errorf("%s names %q, want %q", n, got, on)
				}
			}
			return nil
		})
	}
	agree(old, c.names...)
	epoch := c.nodes[old].epoch()
	f.isolate(old, c.others(old)...)
	lease := c.nodes[old].group.Lease
	until(t, func() error {
		lived := lease.Live() // read first; an expired lease cannot return while isolated
		p := view(old).Topology()
		if !lived && p.Writable {
			t.Fatalf("%s names %s without a lease", old, p.Active.Node)
		}
		if lived {
			return errors.New("the lease lives")
		}
		if !p.HasQuorum {
			t.Error("the view was over before the lease: this shows nothing")
		}
		return nil
	})
	next := c.waitElected(epoch, old)
	agree(next, c.others(old)...)
	if got := named(old); got != "" {
		t.Fatalf("%s, cut off, names %q", old, got)
	}
	f.heal()
	agree(c.waitElected(epoch), c.names...)
}
