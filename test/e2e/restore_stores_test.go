//go:build e2e

package e2e

import (
	"fmt"
	"os/exec"
	"regexp"
	"strings"
	"testing"
	"time"

	"repld/test/support/cluster"
	"repld/test/support/etcd"
	"repld/test/support/proc/proctest"
	"repld/test/support/testenv"
)

// R31: a running group is restored whatever keeps its token, and can change its active afterwards.
func TestRestoreWithEachTokenStore(t *testing.T) {
	t.Parallel()
	testenv.Long(t)
	for name, spec := range map[string]cluster.Spec{
		"single node":   {Nodes: cluster.Hot("a")},
		"private files": {Nodes: cluster.Hot("a", "b"), K: 1},
		"shared file":   {Nodes: cluster.Hot("a", "b", "c"), K: 1, Automatic: true},
		"etcd":          {Nodes: cluster.Hot("a", "b", "c"), K: 1},
	} {
		t.Run(name, func(t *testing.T) {
			if name == "etcd" {
				member, err := etcd.Single(t.TempDir())
				cluster.Must(t, err)
				proctest.Start(t, exec.Command(testenv.Program(t, "etcd"), member.Args...))
				spec.Token = fmt.Sprintf("{store: etcd, etcd: {endpoints: [%q]}}", member.URL)
			}
			archived := fmt.Sprintf("archive: {url: 'file://%s', interval: 1s}", t.TempDir())
			spec.ExtraConfig = func(*cluster.Node) string { return archived }
			c := cluster.Processes(t, spec)
			if !spec.Automatic && len(spec.Nodes) > 1 {
				c.Node("a").MustPromote()
			}
			restoreIntoFrame(t, c)
		})
	}
}

// restoreIntoFrame restores to the first of two pipelined writes, and salvages the second.
func restoreIntoFrame(t *testing.T, c *cluster.Cluster) {
	node, _ := c.WaitActive(0, time.Minute)
	cluster.Must(t, node.Redis().Set(t.Context(), "k", "first", 0).Err())
	before, err := node.Status()
	cluster.Must(t, err)
	writes := node.Redis().Pipeline()
	writes.Set(t.Context(), "k", "kept", 0)
	writes.Set(t.Context(), "k", "undone", 0)
	_, err = writes.Exec(t.Context())
	cluster.Must(t, err)
	moveActive := func() {
		for _, other := range c.Others(node.Name) {
			other.WaitCaughtUp(node, time.Minute)
			node.WaitSync(1)
			node.MustSwitchover(other.Name)
			node = other
		}
	}
	expect := func(want string) {
		t.Helper()
		cluster.Until(t, time.Minute, func() error { // the client has to reconnect
			if got, err := node.Redis().Get(t.Context(), "k").Result(); got != want {
				return fmt.Errorf("GET k = %q, %v; want %q", got, err, want)
			}
			return nil
		})
	}
	replctl := func(line string) string {
		t.Helper()
		out, err := node.Replctl(t.Context(), append(strings.Fields(line), "--config", node.Config())...)
		if err != nil {
			t.Fatalf("%s: %v\n%s", line, err, out)
		}
		return out
	}
	moveActive()
	out := replctl(fmt.Sprint("restore --in-place --force --to-lsn ", before.Committed+1))
	replctl(regexp.MustCompile("salvage show .*").FindString(out))
	expect("kept")
	replctl(regexp.MustCompile("salvage apply .*").FindString(out))
	moveActive()
	expect("undone")
}
