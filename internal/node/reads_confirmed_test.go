package node

import (
	"strings"
	"sync/atomic"
	"testing"

	"repld/failover"
	"repld/internal/group/clocks"
	"repld/internal/operate/settings"
	"repld/test/support/bubble"
)

// R14: a hypervisor pauses a VM together with its clocks, so the active's lease appears valid after
// another node has taken over. With `reads: confirmed`, a read is served only after a majority has
// confirmed the active since the request arrived. The test stops the lease clock while the node is
// isolated.
//
// Faults: C3 (all clocks of the machine paused)
func TestConfirmedReads(t *testing.T) { bubble.Test(t, testConfirmedReads) }
func testConfirmedReads(t *testing.T) {
	still, boot := map[string]*atomic.Int64{"a": {}, "b": {}, "c": {}}, clocks.NewBoot()
	c, f := newAutoCluster(t, func(name string, o *Options) {
		o.Reads = settings.ReadsConfirmed
		o.Clock = func() failover.Mono {
			if at := still[name].Load(); at != 0 {
				return failover.Mono(at)
			}
			return boot.Now()
		}
	})
	c.start()
	old := c.waitElected(0)
	c.waitSettled(old)
	epoch, client := c.nodes[old].epoch(), c.nodes[old].serve(t)()
	if got := ask(t, client, "SET k older"); got != "+OK" {
		t.Fatal(got)
	}
	if got := ask(t, client, "GET k"); got != "$5" {
		t.Fatalf("confirmed by all: %s", got)
	}
	still[old].Store(int64(boot.Now()))
	f.isolate(old, c.others(old)...)
	next := c.waitElected(epoch, old)
	if got := ask(t, c.nodes[next].serve(t)(), "SET k newer"); got != "+OK" {
		t.Fatal(got)
	}
	if !c.nodes[old].group.Lease.Live() {
		t.Fatal("the lease of a node whose clocks stand still is over: this shows nothing")
	}
	if got := ask(t, client, "GET k"); !strings.HasPrefix(got, "-MASTERDOWN") {
		t.Errorf("%s answers GET k after %s has acknowledged another value: %s", old, next, got)
	} else if !strings.HasSuffix(got, "(reads: confirmed)") {
		t.Errorf("the error does not name the read mode: %s", got)
	}
	still[old].Store(0)
	f.heal()
	c.waitSettled(next)
}
