//go:build e2e

package e2e

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"repld/test/support/cluster"
	"repld/test/support/testenv"
)

// expectReplctl runs replctl and checks that it prints want. A leading "!" means that a refusal is
// expected. Status commands and unexpected refusals are retried, because their results may be
// transient.
func expectReplctl(t testing.TB, n *cluster.Node, want string, args ...string) {
	t.Helper()
	want, refusal := strings.CutPrefix(want, "!")
	const refused = 5 // the exit code: nothing was changed
	cluster.Until(t, time.Minute, func() error {
		out, err := replctl(t, n, args...)
		if (err != nil) == refusal && strings.Contains(out, want) {
			return nil
		}
		wrong := fmt.Errorf("want %q; ended with %v", want, err)
		var exit *exec.ExitError
		if args[0] != "status" && (refusal || !errors.As(err, &exit) || exit.ExitCode() != refused) {
			t.Fatal(wrong)
		}
		// Back off: each attempt starts a process and takes CPU from the nodes.
		time.Sleep(100 * time.Millisecond)
		return wrong
	})
}

// threeDataNodes returns the recommended topology.
func threeDataNodes() cluster.Spec {
	return cluster.Spec{
		Nodes: cluster.Hot("a", "b", "c"), K: 1, Automatic: true, Forward: true, Token: "{store: raft}", Failover: "  backoff: 0s",
	}
}

// pairAndWitness returns two data nodes and a witness, with the policy shrink.
func pairAndWitness() cluster.Spec {
	spec := threeDataNodes()
	spec.Nodes, spec.Shrink = append(cluster.Hot("a", "b"), cluster.Witness("w")), 2*time.Second
	return spec
}

// activeAndStandby waits until there is an active, and the first other node has caught up with it.
func activeAndStandby(c *cluster.Cluster) (active, standby *cluster.Node) {
	active, _ = c.WaitActive(0, time.Minute)
	standby = c.Others(active.Name)[0]
	standby.WaitCaughtUp(active, time.Minute)
	return active, standby
}

func startJoiningNode(t testing.TB, c *cluster.Cluster, name string) *cluster.Node {
	n := c.JoiningNode(name)
	if err := n.TryStart(); err != nil {
		t.Fatal(err)
	}
	return n
}

func waitExited(t testing.TB, n *cluster.Node) {
	t.Helper()
	cluster.Until(t, time.Minute, func() error {
		if n.Alive() {
			return fmt.Errorf("%s still runs", n.Name)
		}
		return nil
	})
}

// waitHealthy waits until replctl status reports no problems.
func waitHealthy(t testing.TB, n *cluster.Node) {
	t.Helper()
	cluster.Until(t, time.Minute, func() error {
		if out, err := exec.Command(cluster.Binary(t, "replctl"), "--socket", n.AdminSocket(), "status").CombinedOutput(); err != nil {
			time.Sleep(100 * time.Millisecond)
			return fmt.Errorf("%w\n%s", err, out)
		}
		return nil
	})
}

// TestNodesJoinUnderWrites adds, replaces and removes a node that no configuration lists, while 16
// clients write through a forwarding socket. No client may see an error, and no write may be lost
// (R1, R6, R16).
func TestNodesJoinUnderWrites(t *testing.T) {
	t.Parallel()
	joinUnderWrites(t, 500, func(string, time.Duration) {})
}

// BenchmarkMembers reports the p99 write latency during each membership change, relative to the
// latency before the first change.
func BenchmarkMembers(b *testing.B) {
	var before time.Duration
	joinUnderWrites(b, 30_000, func(change string, p99 time.Duration) {
		before = cmp.Or(before, p99)
		b.ReportMetric(float64(p99)/float64(before), change)
	})
}

func joinUnderWrites(t testing.TB, writes int, report func(change string, p99 time.Duration)) {
	c := cluster.Processes(t, threeDataNodes())
	_, home := activeAndStandby(c)
	writers := cluster.StartWriters(t, c, 16, home)
	defer writers.Stop()
	writers.WaitAcked(writes, time.Minute)
	report("before", writers.Percentile(99))
	fourth, fifth := startJoiningNode(t, c, "d"), startJoiningNode(t, c, "e")
	expectReplctl(t, home, "would be added", "node", "add", "d", "--addr", fourth.Addr, "--plan")
	expectReplctl(t, home, "!is the address of", "node", "add", "d", "--addr", home.Addr)
	expectReplctl(t, home, "!use --addr", "node", "add", "d")
	expectReplctl(t, home, "!not a HOST:PORT", "node", "add", "d", "--addr", ":7600")
	for _, change := range [][]string{
		{"node", "add", "d", "--addr", fourth.Addr}, {"node", "replace", "d", "e", "--addr", fifth.Addr}, {"node", "remove", "e"},
	} {
		writers.Percentile(99)
		expectReplctl(t, home, "nodes afterwards", change...)
		report(change[1], writers.Percentile(99))
		expectReplctl(t, home, "already", change...)
		writers.WaitAcked(100, time.Minute)
	}
	writers.Stop()
	if refused, unknown := writers.Failures(); refused+unknown > 0 {
		t.Errorf("clients saw %d refusals and %d writes of unknown outcome", refused, unknown)
	}
	writers.Check(home)
	waitExited(t, fourth)
	waitExited(t, fifth)
}

// TestReplaceAllNodes replaces every machine, including a dead one, and changes one node's address.
// Afterwards no configuration lists a running node, yet the cluster must restart, fail over and
// keep its data.
// Faults: M5 (set-address of a running node)
func TestReplaceAllNodes(t *testing.T) {
	testenv.Long(t)
	t.Parallel()
	c := cluster.Processes(t, pairAndWitness())
	first, second := activeAndStandby(c)
	writers := cluster.StartWriters(t, c, 2, first)
	writers.WaitAcked(200, time.Minute)
	writers.Stop()

	second.Kill()
	cluster.Until(t, time.Minute, func() error { return first.Redis().Set(t.Context(), "alone", 1, 0).Err() })
	d := startJoiningNode(t, c, "d")
	d.Addr = second.Addr // as when a node is renamed
	expectReplctl(t, first, "in place of", "node", "replace", second.Name, "d", "--addr", d.Addr)

	v := startJoiningNode(t, c, "v")
	expectReplctl(t, first, "in place of w", "node", "replace", "w", "v", "--addr", v.Addr)
	waitExited(t, c.Node("w"))

	e := startJoiningNode(t, c, "e")
	expectReplctl(t, first, "!switchover first", "node", "replace", first.Name, "e", "--addr", e.Addr)
	expectReplctl(t, first, "", "switchover", "d")
	expectReplctl(t, d, "in place of", "node", "replace", first.Name, "e", "--addr", e.Addr)
	waitExited(t, first)

	e.Listen = cluster.FreeAddr(t)
	expectReplctl(t, d, "!does not answer at", "node", "set-address", "e", e.Listen)
	e.Stop()
	e.Start()
	expectReplctl(t, d, "e is at", "node", "set-address", "e", e.Listen)
	waitHealthy(t, d)
	expectReplctl(t, v, e.Listen, "node", "list")

	for _, do := range []func(*cluster.Node){(*cluster.Node).Kill, (*cluster.Node).Start} {
		for _, n := range []*cluster.Node{d, e, v} {
			do(n)
		}
	}
	waitHealthy(t, v)
	active, status := c.WaitActive(0, time.Minute)
	active.Kill()
	next, _ := c.WaitActive(status.Epoch, time.Minute)
	writers.Check(next)
}

// TestOldCopyLearnsMembership restores a node from a copy made before another node joined. It must
// learn about the new node and follow it (R11, R16).
// Faults: M4 (a copy of the directory restored)
func TestOldCopyLearnsMembership(t *testing.T) {
	t.Parallel()
	c := cluster.Processes(t, threeDataNodes())
	active, old := activeAndStandby(c)
	old.Stop()
	if out, err := exec.Command("cp", "-a", old.Dir, old.Dir+".copy").CombinedOutput(); err != nil {
		t.Fatal(err, string(out))
	}
	old.Start()
	waitHealthy(t, active)
	d := startJoiningNode(t, c, "d")
	expectReplctl(t, active, "is a member", "node", "add", "d", "--addr", d.Addr)
	expectReplctl(t, active, "", "switchover", "d")
	write(t, d, "afterwards")
	old.Stop()
	old.Wipe()
	if err := os.Rename(old.Dir+".copy", old.Dir); err != nil {
		t.Fatal(err)
	}
	old.Start()
	old.WaitCaughtUp(d, time.Minute)
	d.Verify()
}
