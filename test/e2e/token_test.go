//go:build e2e

package e2e

import (
	"context"
	"fmt"
	"os/exec"
	"testing"
	"time"

	"repld/internal/operate/admin"
	"repld/test/support/cluster"
	"repld/test/support/etcd"
	"repld/test/support/proc/proctest"
	"repld/test/support/testenv"
)

// TestRaftKillActive checks R1, R2, R5 and R15 with real processes and the embedded Raft token
// store. The active is killed under writes and another node is promoted manually. The old active
// must rejoin automatically, and a wiped standby must become a voter again.
func TestRaftKillActive(t *testing.T) {
	t.Parallel()
	rnd := seededRand(t)
	c := cluster.Processes(t, cluster.Spec{Nodes: cluster.Hot("a", "b", "c"), K: 1, Token: "{store: raft}"})
	active := c.Node("a")
	epoch := active.MustPromote().Epoch
	writers := cluster.StartWriters(t, c, 8, active)
	for range rounds(t, 4) {
		writers.WaitAcked(50+rnd.IntN(300), 30*time.Second)
		active.Kill()
		others := c.Others(active.Name)
		next := others[rnd.IntN(len(others))]
		r := next.MustPromote()
		if r.Epoch != epoch+1 {
			t.Fatalf("promotion of %s came out at epoch %d after %d", next.Name, r.Epoch, epoch)
		}
		epoch = r.Epoch
		writers.Move(next)
		if rnd.IntN(2) == 0 {
			active.Wipe() // also wipes its Raft state (R11)
		}
		active.Start()
		active.WaitCaughtUp(next, 60*time.Second)
		waitVoters(t, active, 3)
		active = next
	}
	writers.Stop()
	writers.Check(active)
	active.Verify()
}

// waitVoters waits until a node sees a Raft leader and want voters, including itself.
func waitVoters(t *testing.T, n *cluster.Node, want int) {
	t.Helper()
	cluster.Until(t, 60*time.Second, func() error {
		s, err := n.Status()
		if err != nil {
			return err
		}
		if s.Token == nil || !s.Token.Started || s.Token.Leader == "" || len(s.Token.Voters) != want {
			return fmt.Errorf("token log as %s sees it: %+v", n.Name, s.Token)
		}
		return nil
	})
}

// TestWitnessFailover kills the active of two data nodes and a witness. The standby takes over with
// the witness's vote and continues alone once the token records the smaller sync set. The killed
// node catches up when it returns. Every node, including the witness, reports which nodes can be
// promoted without loss, even while there is no active. The witness must have a small footprint.
func TestWitnessFailover(t *testing.T) {
	t.Parallel()
	c := cluster.Processes(t, cluster.Spec{
		Nodes: append(cluster.Hot("a", "b"), cluster.Witness("w")), K: 1, Automatic: true, Token: "{store: raft}", Shrink: time.Second, Failover: "  startup: 1s",
	})
	active, status := c.WaitActive(0, 60*time.Second)
	w := c.Node("w")
	writers := cluster.StartWriters(t, c, 4, active)
	for range rounds(t, 2) {
		writers.WaitAcked(50, 60*time.Second)
		other := map[string]*cluster.Node{"a": c.Node("b"), "b": c.Node("a")}[active.Name]
		other.WaitCaughtUp(active, 60*time.Second)
		active.WaitSync(1) // the first epoch may start with k = 0, and slow standbys are dropped
		killed := active
		killed.Kill()
		active, status = c.WaitActive(status.Epoch, 60*time.Second, killed.Name)
		writers.Move(active)
		writers.WaitAcked(20, 60*time.Second) // after the sync set has shrunk
		if s, err := active.Status(); err != nil || s.Sync.K != 0 {
			t.Fatalf("acked alone under %s, %v", s.Sync, err)
		}
		killed.Start()
		killed.WaitCaughtUp(active, 60*time.Second)
		active.WaitSync(1)
	}
	writers.Stop()
	writers.Check(active)
	active.Verify()
	cluster.Until(t, time.Minute, func() error {
		if said, err := clusterStatus(w); err != nil || said.Active != active.Name || len(said.AtRisk.Lossless) != 1 {
			return fmt.Errorf("the witness says %+v, %v", said, err)
		}
		return nil
	})
	own, err := w.Status()
	if err != nil {
		t.Fatal(err)
	}
	mib := float64(residentBytes(t, own.PID)) / (1 << 20)
	t.Logf("the witness has %.1f MiB", mib)
	if mib > 20 {
		t.Errorf("the witness has %.1f MiB, want at most 20", mib)
	}
}

func clusterStatus(n *cluster.Node) (admin.ClusterStatus, error) {
	ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
	defer cancel()
	a := n.Admin()
	defer a.Close()
	return a.Status(ctx, false)
}

// TestEtcdToken runs three data nodes with the token in a real etcd. While etcd is down, the active
// keeps serving and no node can be promoted (W15). Once etcd is back, a promotion succeeds.
func TestEtcdToken(t *testing.T) {
	t.Parallel()
	program := testenv.Program(t, "etcd")
	member, err := etcd.Single(t.TempDir())
	cluster.Must(t, err)
	store := proctest.Start(t, exec.Command(program, member.Args...))
	token := fmt.Sprintf("{store: etcd, etcd: {endpoints: [%q]}}", member.URL)
	c := cluster.Processes(t, cluster.Spec{Nodes: cluster.Hot("a", "b", "c"), K: 1, Token: token})
	a, b := c.Node("a"), c.Node("b")
	first := a.MustPromote()
	writers := cluster.StartWriters(t, c, 4, a)
	writers.WaitAcked(50, 60*time.Second)
	store.Kill()
	writers.WaitAcked(50, 60*time.Second)
	if r, err := b.Promote(admin.PromoteRequest{Reason: "test"}); err == nil {
		t.Fatalf("promoted without a token: %+v", r)
	}
	proctest.Start(t, exec.Command(program, member.Args...))
	a.Kill()
	second := b.MustPromote()
	if second.Epoch <= first.Epoch {
		t.Fatalf("epoch %d after %d", second.Epoch, first.Epoch)
	}
	writers.Move(b)
	writers.WaitAcked(50, 60*time.Second)
	a.Start()
	a.WaitCaughtUp(b, 60*time.Second)
	writers.Stop()
	writers.Check(b)
	b.Verify()
}
