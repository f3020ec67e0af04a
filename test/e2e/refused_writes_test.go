//go:build e2e

package e2e

import (
	"testing"

	"repld/test/support/cluster"
)

// R33: status warns of refused writes, but exits with 0, and a switchover proceeds. A node with a
// higher limit accepts the write.
func TestStatusWarnsOfRefusedWrites(t *testing.T) {
	t.Parallel()
	c := cluster.Processes(t, cluster.Spec{
		Nodes: cluster.Hot("a", "b"), K: 1, Forward: true,
		ExtraConfig: func(n *cluster.Node) string {
			if n.Name == "b" {
				return ""
			}
			return "limits: {script: 1s, write_rows: 100000}\n"
		},
	})
	a, b := c.Node("a"), c.Node("b")
	a.MustPromote()
	b.WaitCaughtUp(a, waitLong)
	var pairs []any
	for i := range 100001 {
		pairs = append(pairs, i, "v")
	}
	client := b.Redis().WithTimeout(waitLong)
	const endless = "redis.call('set', 'k', 1) while true do pcall(os.clock) end"
	if client.MSet(t.Context(), pairs...).Err() == nil {
		t.Fatal("MSET has exceeded limits.write_rows")
	}
	if client.Eval(t.Context(), endless, nil).Err() == nil {
		t.Fatal("an endless script has succeeded")
	}
	const warning = "warning: a: the limit limits."
	expectReplctl(t, b, warning+"write_rows has refused 1 write, most recently MSET", "status")
	expectReplctl(t, b, warning+"script has refused 1 write, most recently EVAL", "status")
	a.MustSwitchover("b")
	cluster.Must(t, client.MSet(t.Context(), pairs...).Err())
}
