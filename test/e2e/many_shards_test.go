//go:build e2e

package e2e

import (
	"testing"

	"repld/test/support/sharded"
	"repld/test/support/testenv"
)

// The file descriptors that the groups of a node reserve must leave enough for TCP clients.
func TestManyShardsAcceptClients(t *testing.T) {
	testenv.Long(t)
	c := sharded.Start(t, sharded.Spec{Shards: 6})
	writers := startShardWriters(t, c, 6)
	for _, g := range c.Groups {
		writers.pauseDuring(g, func() {}) // waits for a write to g
	}
	writers.verify()
}
