//go:build integration

package raftstore

import (
	"context"
	"testing"

	"repld/failover"
)

// A node that all others have removed from their configurations loses its vote, so that one more
// failure does not stop the cluster. It regains the vote when it is added again.
func TestVotersFollowConfiguration(t *testing.T) {
	t.Parallel()
	c := newCluster(t, "a", "b", "c", "d")
	names := c.names
	c.tune = func(o *Options) { o.Voters = names }
	c.start("a", "b", "c", "d")
	c.waitForVoters("a", "a", "b", "c", "d")
	for _, n := range c.names {
		c.stop(n)
	}
	names = []string{"a", "b", "c"}
	c.start("a", "b", "c")
	c.waitForVoters("a", "a", "b", "c")
	c.kill("c")
	ctx, cancel := context.WithTimeout(context.Background(), waitTimeout)
	defer cancel()
	if _, err := c.get("a").CompareAndSet(ctx, 0, failover.Record{Epoch: 1, Holder: "a"}); err != nil {
		t.Errorf("two of three decide nothing: %v", err)
	}
	c.start("c")

	for _, n := range names {
		c.stop(n)
	}
	names = c.names
	c.start(c.names...)
	c.waitForVoters("a", "a", "b", "c", "d")
}
