//go:build e2e

package e2e

import (
	"fmt"
	"testing"

	"repld/internal/operate/admin"
	"repld/test/support/cluster"
)

// R32: under an active of 0.4.0 all reads are forwarded.
func TestStandbyLeaseBesideOlderRelease(t *testing.T) {
	t.Parallel()
	old := cluster.Released(t, "730195fe")
	c := cluster.Processes(t, cluster.Spec{
		Nodes: cluster.Hot("a", "b"), K: 1, Forward: true,
		ExtraConfig: func(n *cluster.Node) string {
			if n.Repld == old {
				return ""
			}
			return "client: {standby_lease: true}\n"
		},
	})
	a, b := c.Node("a"), c.Node("b")
	awaitState := func(want string) {
		cluster.Until(t, waitLong, func() error {
			s, err := b.Status()
			if err == nil && s.StandbyLease.State != want {
				err = fmt.Errorf("the lease is %q, want %q", s.StandbyLease.State, want)
			}
			return err
		})
	}
	a.MustPromote()
	wantReply(t, a, "OK", "SET", "k", "new")
	awaitState(admin.StandbyLeaseValid)
	wantReply(t, b, "new", "GET", "k")

	a.Kill()
	a.Upgrade(old)
	a.Start()
	c.WaitMeshed()
	a.MustPromote()
	wantReply(t, a, "OK", "SET", "k", "old")
	wantReply(t, b, "old", "GET", "k")
	awaitState("active-too-old")
}
