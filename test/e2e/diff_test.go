//go:build e2e

package e2e

import (
	"net"
	"os/exec"
	"testing"
	"time"

	"repld/test/support/cluster"
	"repld/test/support/difftest"
)

// TestDifferential checks that a replicated node and a real redis-server give the same reply to
// each command.
func TestDifferential(t *testing.T) {
	t.Parallel()
	if _, err := exec.LookPath("redis-server"); err != nil {
		needTool(t, "redis-server", "apt-get install redis-server")
	}
	c := cluster.InProcess(t, cluster.Spec{Nodes: cluster.Hot("a", "b"), K: 1, RedisVersion: difftest.RedisVersion})
	a := c.Node("a")
	a.MustPromote()
	difftest.Run(t, func() (net.Conn, error) { return net.Dial("unix", a.Socket) }, difftest.Redis(t), difftest.Options{Seed: 2, Commands: 10_000, Time: time.Minute})
	c.Node("b").WaitCaughtUp(a, waitLong)
	a.Verify()
}
