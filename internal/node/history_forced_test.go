package node

import (
	"errors"
	"testing"

	"repld/internal/group/origin"
	"repld/internal/operate/admin"
	"repld/test/support/bubble"
)

// R23: with private token stores, an operator forces a promotion on each side of a partition. The
// second cannot know of the first and meets R5, so it gets the higher epoch but records no consent.
// The first side keeps its writes.
func TestBothSidesForcedKeepWrites(t *testing.T) { bubble.Test(t, testBothSidesForcedKeepWrites) }
func testBothSidesForcedKeepWrites(t *testing.T) {
	network := newLAN()
	c := newCluster(t, 1, func(name string, o *Options) {
		o.Listen, o.Dial = network.listen(name), network.dialer(name)
	}, "a", "b")
	c.start()
	c.promote("b")
	a, b := c.nodes["a"], c.nodes["b"]
	b.mustSet("common")
	requireNoError(t, b.group.Runner.Demote(t.Context(), "test"))
	network.isolate("a", "b")

	force := admin.PromoteRequest{Sync: new(0), AllowDataLoss: true}
	first := b.mustPromote(force)
	b.mustSet("only on b")
	kept := b.logEnd()
	if second := a.mustPromote(force); second.Epoch <= first.Epoch || second.LossSummary != "" {
		t.Fatalf("want an epoch above %d without loss, got %+v", first.Epoch, second)
	}
	a.mustSet("only on a")

	network.heal()
	until(t, func() error {
		if b.group.Alarms.Get(origin.AlarmConflict) == "" {
			return errors.New("b reports no conflict")
		}
		return nil
	})
	if got, err := b.group.Log.PositionAt(kept.LSN); got != kept || b.active() {
		t.Errorf("b has %s, want %s; active: %t, error: %v", got, kept, b.active(), err)
	}
}
