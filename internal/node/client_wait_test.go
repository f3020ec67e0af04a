//go:build integration

package node

import (
	"fmt"
	"testing"
	"time"

	"repld/internal/operate/admin"
	"repld/test/support/bubble"
)

// WAIT refers to the connection's last write, not to a record that another active wrote at the same
// LSN. With client.forward, the connection survives such a failover.
// Faults: K9 (the write is discarded with operator consent)
func TestWaitAfterDiscardedWrite(t *testing.T) { bubble.Test(t, testWaitAfterDiscardedWrite) }
func testWaitAfterDiscardedWrite(t *testing.T) {
	f := newLAN()
	c := newCluster(t, 0, func(name string, o *Options) {
		o.Forward = true
		o.Listen, o.Dial = f.listen(name), f.dialer(name)
	}, "a", "b", "c")
	c.start()
	c.promote("a")
	c.waitSettled("a")
	own, other := c.nodes["a"].client(t), c.nodes["c"].client(t)
	for _, p := range []*client{own, other} {
		p.ask("SET kept 1", "+OK")
		p.ask("WAIT 2 10000", ":2")
	}
	f.isolate("a", "b", "c")
	own.ask("SET mine precious", "+OK")
	own.ask("WAIT 1 1", ":0")
	until(t, func() error {
		_, err := c.nodes["b"].promote(admin.PromoteRequest{AllowDataLoss: true})
		return err
	})
	for i := range 10 {
		c.nodes["b"].mustSet(fmt.Sprint("other ", i))
	}
	f.heal()
	c.waitSettled("b")
	own.ask("WAIT 1 1", ":0")
	own.ask("GET mine", "$-1")
	other.ask("WAIT 2 10000", ":2") // what the new history has still counts
	own.ask("SET mine again", "+OK")
	own.ask("WAIT 2 10000", ":2")
}

// After a write with an unknown outcome, WAIT refers to that write and not to the previous one.
// Faults: K9 (the active is cut off during the write)
func TestWaitAfterAnUnknownOutcome(t *testing.T) { bubble.Test(t, testWaitAfterAnUnknownOutcome) }
func testWaitAfterAnUnknownOutcome(t *testing.T) {
	f := newLAN()
	c := newCluster(t, 1, func(name string, o *Options) {
		o.Limits.CommitTimeout = 500 * time.Millisecond
		o.Listen, o.Dial = f.listen(name), f.dialer(name)
	}, "a", "b", "c")
	c.start()
	c.promote("a")
	c.waitSettled("a")
	p := c.nodes["a"].client(t)
	p.ask("SET first 1", "+OK")
	c.waitSettled("a")
	f.isolate("a", "b", "c")
	p.ask("SET second 2", "-UNKNOWN the outcome of this write is unknown: it may or may not have been applied")
	p.ask("WAIT 1 1", ":0")
	f.heal()
	c.waitSettled("a")
	p.ask("WAIT 2 10000", ":2")
}
