package sharded

import (
	"context"
	"slices"
	"strings"
)

// StartTarget starts an empty cluster beside c, as replctl init --from writes it, and waits until
// it is healthy. The users of c can log in to it. 0 shards turn cluster mode off.
func (c *Cluster) StartTarget(shards int) *Cluster {
	c.t.Helper()
	spec := c.spec
	spec.Shards, spec.ForwardListener = shards, false
	return start(c.t, spec, c)
}

// Reshard runs replctl reshard with these arguments on a running node, and returns its output. On a
// cluster of [Cluster.StartTarget], start gets the old cluster's addresses in --from.
func (c *Cluster) Reshard(args ...string) (string, error) {
	if c.old != nil && args[0] == "start" {
		args = slices.Concat(args, []string{"--from", strings.Join(c.old.Groups[0].Seeds(), ",")})
	}
	return c.RunningNode().Replctl(slices.Concat([]string{"reshard"}, args)...)
}

// MustReshard repeats [Cluster.Reshard] until it succeeds. On a loaded machine, a group may not
// answer in time, or an attempt to cut over may be aborted.
func (c *Cluster) MustReshard(args ...string) {
	c.t.Helper()
	c.until(func(context.Context) error {
		_, err := c.Reshard(args...)
		if err != nil {
			c.t.Log(err)
		}
		return err
	})
}
