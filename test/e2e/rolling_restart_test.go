//go:build e2e

package e2e

import (
	"errors"
	"os/exec"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"repld/test/support/cluster"
	"repld/test/support/cluster/harness"
)

// TestRollingRestart runs drain, restart and wait on all nodes of a sharded cluster at once. They
// must take turns, and none may be drained while another is down (R18).
func TestRollingRestart(t *testing.T) {
	t.Parallel()
	c := cluster.Initialized(t, harness.Spec{Init: harness.Init{Shards: 2}})
	a, b := c.Node("a"), c.Node("b")
	expectReplctl(t, a, "b may stop", "may-stop", "b")
	b.Kill()
	for _, args := range [][]string{{"may-stop"}, {"drain", "--timeout", "1s"}} {
		out, err := a.Replctl(t.Context(), args...)
		if exit, ok := errors.AsType[*exec.ExitError](err); !ok || exit.ExitCode() != 5 {
			t.Fatalf("%s while b is down: %v\n%s", args[0], err, out)
		}
	}
	b.Start()

	var stopping atomic.Int32
	var all sync.WaitGroup
	for _, n := range c.Nodes() {
		all.Go(func() {
			if _, err := n.Replctl(t.Context(), "drain", "--timeout", "5m"); err != nil {
				t.Error(err)
				return
			}
			if stopping.Add(1) > 1 {
				t.Errorf("%s is drained while another node is drained or down", n.Name)
			}
			if out, _ := n.Replctl(t.Context(), "may-stop", "-o", "json"); strings.Contains(out, `"role": "active"`) {
				t.Errorf("a drained node is an active: %s", out)
			}
			err := n.Node.Stop()
			stopping.Add(-1)
			if err = errors.Join(err, n.TryStart()); err == nil {
				_, err = n.Replctl(t.Context(), "wait", "--timeout", "5m")
			}
			if err != nil {
				t.Error(err)
			}
		})
	}
	all.Wait()

	expectReplctl(t, a, "a is drained", "drain")
	expectReplctl(t, b, "!a is drained", "may-stop")
	expectReplctl(t, a, "a is not drained", "drain", "--cancel")
	expectReplctl(t, b, "b may stop", "may-stop")
}
