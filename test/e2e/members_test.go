//go:build e2e

package e2e

import (
	"bytes"
	"context"
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"repld/internal/operate/admin"
	"repld/test/support/cluster"
)

// replctl runs replctl against a node's admin socket.
func replctl(t testing.TB, n *cluster.Node, args ...string) (string, error) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	var out bytes.Buffer
	cmd := exec.CommandContext(ctx, cluster.Binary(t, "replctl"), append([]string{"--socket", n.AdminSocket()}, args...)...)
	cmd.Stdout, cmd.Stderr = &out, &out
	err := cmd.Run()
	t.Logf("$ replctl %s\n%s", strings.Join(args, " "), out.String())
	return out.String(), err
}

// TestNodeLeavesUnderWrites removes a data node from a Raft-backed cluster of three data nodes and
// a witness, while 16 clients write through a standby. No client may see an error, no acked write
// may be lost, and the remaining nodes must still fail over. The removed node exits and refuses to
// restart (R1, R5, R6, R16).
func TestNodeLeavesUnderWrites(t *testing.T) {
	c := cluster.Processes(t, cluster.Spec{
		Nodes: append(cluster.Hot("a", "b", "c"), cluster.Witness("w")), K: 1, Automatic: true, Forward: true, Token: "{store: raft}", Shrink: time.Second, Failover: "  startup: 1s\n  backoff: 0s",
	})
	active, status := c.WaitActive(0, 60*time.Second)
	var standbys []*cluster.Node
	for _, n := range c.Others(active.Name) {
		if n.Name != "w" {
			n.WaitCaughtUp(active, 60*time.Second)
			standbys = append(standbys, n)
		}
	}
	home, out := standbys[0], standbys[1]
	writers := cluster.StartWriters(t, c, 16, home)
	writers.WaitAcked(500, 60*time.Second)
	if _, err := replctl(t, home, "node", "remove", out.Name, "--plan"); err != nil {
		t.Fatal(err)
	}
	began := time.Now()
	if _, err := replctl(t, home, "node", "remove", out.Name); err != nil {
		t.Fatal(err)
	}
	t.Logf("%s has left after %s", out.Name, time.Since(began).Round(time.Millisecond))
	writers.WaitAcked(500, 60*time.Second)
	for _, n := range []*cluster.Node{active, home, c.Node("w")} {
		waitVoters(t, n, 3)
	}
	cluster.Until(t, 60*time.Second, func() error {
		if out.Alive() {
			return fmt.Errorf("%s still runs", out.Name)
		}
		return nil
	})
	writers.Stop()
	if refused, unknown := writers.Failures(); refused+unknown > 0 {
		t.Errorf("clients saw %d refusals and %d writes of unknown outcome", refused, unknown)
	}
	writers.Check(home)
	if list, err := replctl(t, home, "node", "list"); err != nil || !strings.Contains(list, "left") {
		t.Errorf("%v", err)
	}
	if err := out.TryStart(); err != nil {
		t.Fatal(err)
	}
	cluster.Until(t, 60*time.Second, func() error {
		if out.Alive() {
			return fmt.Errorf("%s runs again", out.Name)
		}
		return nil
	})

	active.WaitSync(1)
	active.Kill()
	next, _ := c.WaitActive(status.Epoch, 60*time.Second, active.Name)
	if next != home {
		t.Fatalf("%s took over", next.Name)
	}
	active.Start() // its configuration still names all four
	active.WaitCaughtUp(home, 60*time.Second)
	write(t, home, "afterwards")
	s, err := clusterStatus(home)
	if err != nil || len(s.Nodes) != 3 || slices.ContainsFunc(s.Nodes, func(n admin.NodeStatus) bool { return n.Node == out.Name }) {
		t.Errorf("%d nodes, %v", len(s.Nodes), err)
	}
}
