//go:build e2e

package e2e

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"testing"
	"time"

	"repld/internal/operate/admin"
	"repld/test/support/cluster"
	"repld/test/support/seed"
	"repld/wal"
)

// rounds returns the number of rounds to run, which the environment can override.
func rounds(t *testing.T, normal int) int {
	if testing.Short() {
		normal = min(normal, 5)
	}
	s := os.Getenv("REPLD_ROUNDS")
	if s == "" {
		return normal
	}
	n, err := strconv.Atoi(s)
	if err != nil {
		t.Fatalf("REPLD_ROUNDS=%q: %v", s, err)
	}
	return n
}

// seededRand returns the test's random number generator and logs how to reproduce its seed.
func seededRand(t *testing.T) *rand.Rand {
	s := seed.Seed(t)
	return rand.New(rand.NewPCG(s, s))
}

// TestKillActive checks R1, R2, R5 and R15 with real processes. It kills the active at random times
// under 16 writers with k = 1. No acked write may be lost, each promotion must use the next epoch,
// the old active must rejoin automatically, and all replicas must match at the end.
// Faults: P1 (SIGKILL of the active under writes)
func TestKillActive(t *testing.T) {
	t.Parallel()
	rnd := seededRand(t)
	c := cluster.Processes(t, cluster.Spec{Nodes: cluster.Hot("a", "b", "c"), K: 1})
	active := c.Node("a")
	epoch := active.MustPromote().Epoch
	writers := cluster.StartWriters(t, c, 16, active)
	for range rounds(t, 20) {
		writers.WaitAcked(50+rnd.IntN(1000), 30*time.Second)
		active.Kill()
		others := c.Others(active.Name)
		next := others[rnd.IntN(len(others))]
		r := next.MustPromote()
		if r.Epoch != epoch+1 {
			t.Fatalf("promotion of %s came out at epoch %d after %d", next.Name, r.Epoch, epoch)
		}
		epoch = r.Epoch
		writers.Move(next)
		active.Start()
		active.WaitCaughtUp(next, 60*time.Second)
		active = next
	}
	writers.WaitAcked(100, 30*time.Second)
	writers.Stop()
	writers.Check(active)
	for _, n := range c.Others(active.Name) {
		n.WaitCaughtUp(active, 60*time.Second)
	}
	active.Verify()
}

// TestStoppedActive checks R2, R3, R9, R13 and R15. An active that was frozen while another node
// was promoted acks nothing more in its epoch, returns READONLY, rejoins automatically and saves
// its diverged suffix.
// Faults: P3 (SIGSTOP of the active, another one promoted, SIGCONT)
func TestStoppedActive(t *testing.T) {
	t.Parallel()
	// The freeze exceeds the stall limit, and must not be mistaken for a stalled disk (P3).
	const stall = 3 * time.Second // longer than a sync on a busy disk
	c := cluster.Processes(t, cluster.Spec{Nodes: cluster.Hot("a", "b", "c"), K: 1, Stall: stall})
	a, b := c.Node("a"), c.Node("b")
	a.MustPromote()
	writers := cluster.StartWriters(t, c, 16, a)
	writers.WaitAcked(1000, 30*time.Second)
	a.Pause()
	longEnough := time.After(stall + stall/10)
	// The writers may still read acks that a sent before it froze. Once those have drained, no more
	// may arrive.
	settled := writers.Acked()
	cluster.Until(t, 5*time.Second, func() error {
		if now := writers.Acked(); now != settled {
			settled = now
			return fmt.Errorf("acks still arrive")
		}
		return nil
	})
	r := b.MustPromote()
	before := writers.Acked()
	<-longEnough
	a.Resume()
	cluster.Until(t, 10*time.Second, func() error {
		err := a.Redis().Set(context.Background(), "stale", "write", 0).Err()
		if err == nil {
			t.Fatal("a stale active acked a write (R2)")
		}
		if !strings.HasPrefix(err.Error(), "READONLY") {
			return err
		}
		if !strings.Contains(err.Error(), fmt.Sprintf("epoch %d, active b", r.Epoch)) {
			return fmt.Errorf("does not name epoch and active: %w", err)
		}
		return nil
	})
	// Each writer may get one reply that was decided, but not yet sent, before the freeze. Check
	// verifies below that those writes are in the new history.
	if late := writers.Acked() - before; late > 16 {
		t.Fatalf("%d writes of the old epoch were acked after another node was promoted (R2)", late)
	} else if late > 0 {
		t.Logf("%d answers of before the freeze arrived after it", late)
	}
	writers.Move(b)
	writers.WaitAcked(500, 30*time.Second)
	writers.Stop()
	a.WaitCaughtUp(b, 60*time.Second)
	writers.Check(b)
	b.Verify()
}

// TestDivergedSuffix checks R9: records that only the old active had are quarantined when it
// rejoins, and can be listed and exported.
// Rule: R13.
func TestDivergedSuffix(t *testing.T) {
	t.Parallel()
	c := cluster.Processes(t, cluster.Spec{Nodes: cluster.Hot("a", "b", "c"), K: 1, Commit: 500 * time.Millisecond})
	a, b, d := c.Node("a"), c.Node("b"), c.Node("c")
	a.MustPromote()
	ctx := context.Background()
	write(t, a, "kept") // retried, as a slow disk can exceed the commit timeout
	b.WaitCaughtUp(a, 30*time.Second)
	d.WaitCaughtUp(a, 30*time.Second)
	before, err := a.Status()
	if err != nil {
		t.Fatal(err)
	}
	b.Pause()
	d.Pause()
	// No standby acks, so these writes reach only a's log and their outcome is unknown (R13).
	for i := range 3 {
		err := a.Redis().Set(ctx, fmt.Sprintf("lost:%d", i), "x", 0).Err()
		if err == nil || !strings.HasPrefix(err.Error(), "UNKNOWN") {
			t.Fatalf("write without acks: %v, want UNKNOWN", err)
		}
	}
	cluster.Until(t, time.Minute, func() error {
		if s, err := a.Status(); err != nil || s.Durable.LSN < before.Durable.LSN+3 {
			return fmt.Errorf("the writes are not in the log of a: %s, %v", s.Durable, err)
		}
		return nil
	})
	a.Kill()
	b.Resume()
	d.Resume()
	b.MustPromote()
	write(t, b, "new")
	a.Start()
	a.WaitCaughtUp(b, 30*time.Second)
	adm := a.Admin()
	defer adm.Close()
	saved, err := admin.DivergedSuffixes.Call(ctx, adm, admin.None{})
	if err != nil {
		t.Fatal(err)
	}
	if len(saved) == 0 {
		// The frames may have been in the frozen standbys' socket buffers and been acked in the new
		// epoch. In that case nothing was discarded.
		s, _ := b.Status()
		if n, err := b.Redis().Exists(ctx, "lost:0", "lost:1", "lost:2").Result(); err != nil || n != 3 {
			t.Fatalf("no suffix was saved and the records are not in the new history either: %d of 3 exist, %v, %+v", n, err, s)
		}
	} else {
		if saved[0].Records == 0 || saved[0].Reason == "" {
			t.Fatalf("saved suffix says too little: %+v", saved[0])
		}
		exportSuffix(t, a, saved[0].Name)
	}
	// Verify writes a record, which can time out on a slow disk.
	cluster.Until(t, time.Minute, func() error {
		v, err := admin.Verify.Call(ctx, adm, admin.VerifyRequest{WaitSeconds: 60}, nil)
		if err == nil && !v.OK {
			t.Fatalf("copies differ: %v %+v", v.Notes, v.Nodes)
		}
		return err
	})
}

// exportSuffix lists and exports a saved suffix with the real replctl.
func exportSuffix(t *testing.T, n *cluster.Node, name string) {
	t.Helper()
	replctl := func(args ...string) string {
		out, err := exec.Command(cluster.Binary(t, "replctl"), append([]string{"--socket", n.AdminSocket()}, args...)...).CombinedOutput()
		if err != nil {
			t.Fatalf("replctl %v: %v\n%s", args, err, out)
		}
		return string(out)
	}
	if out := replctl("diverged", "list"); !strings.Contains(out, name) {
		t.Errorf("replctl diverged list does not name %s:\n%s", name, out)
	}
	if out := replctl("diverged", "export", name); !strings.Contains(out, "lost:") {
		t.Errorf("replctl diverged export does not show the lost writes:\n%s", out)
	}
}

// TestSwitchover rotates the active role through the nodes under 16 writers. No acked write may be
// lost, and no write may have an unknown outcome.
func TestSwitchover(t *testing.T) {
	t.Parallel()
	c := cluster.Processes(t, cluster.Spec{Nodes: cluster.Hot("a", "b", "c"), K: 1})
	active := c.Node("a")
	active.MustPromote()
	for _, n := range c.Others("a") {
		n.WaitCaughtUp(active, 30*time.Second)
	}
	writers := cluster.StartWriters(t, c, 16, active)
	for _, name := range []string{"b", "c", "a"} {
		writers.WaitAcked(500, 30*time.Second)
		to := c.Node(name)
		adm := active.Admin()
		var r admin.PromoteResult
		cluster.Until(t, 30*time.Second, func() (err error) {
			r, err = admin.Switchover.Call(context.Background(), adm, admin.SwitchoverRequest{To: name}, nil)
			return err
		})
		adm.Close()
		if s, err := to.Status(); err != nil || s.Role != admin.RoleActive || s.Epoch != r.Epoch {
			t.Fatalf("after the switchover %s is %+v, %v", name, s, err)
		}
		writers.Move(to)
		active.WaitCaughtUp(to, 30*time.Second)
		active = to
	}
	writers.WaitAcked(100, 30*time.Second)
	writers.Stop()
	writers.Check(active)
	active.Verify()
}

// TestPromoteRefused checks R5. Without the old active and enough sync set members, a promotion is
// refused with a reason. If data loss is allowed, it reports what is discarded.
// Faults: H6 (the active and one of two members killed, promotion of the other requested)
func TestPromoteRefused(t *testing.T) {
	t.Parallel()
	c := cluster.Processes(t, cluster.Spec{Nodes: cluster.Hot("a", "b", "c"), K: 1})
	a, b := c.Node("a"), c.Node("b")
	a.MustPromote()
	b.WaitCaughtUp(a, 30*time.Second)
	c.Node("c").WaitCaughtUp(a, 30*time.Second)
	a.Kill()
	c.Node("c").Kill()
	before, err := b.Status()
	if err != nil {
		t.Fatal(err)
	}
	r, err := b.Promote(admin.PromoteRequest{})
	refused, ok := err.(*admin.Error)
	if !ok || refused.Code != admin.CodeRefused || len(r.Reasons) == 0 {
		t.Fatalf("promotion with 1 of 2 members: %+v, %v", r, err)
	}
	if after, err := b.Status(); err != nil || after.Epoch != before.Epoch {
		t.Fatalf("a refused promotion changed the epoch from %d to %d (%v)", before.Epoch, after.Epoch, err)
	}
	k := 0
	r, err = b.Promote(admin.PromoteRequest{AllowDataLoss: true, Sync: &k})
	if err != nil || !r.Allowed || r.LossSummary == "" {
		t.Fatalf("promotion with consent: %+v, %v", r, err)
	}
	if err := b.Redis().Set(context.Background(), "k", "v", 0).Err(); err != nil {
		t.Fatal(err)
	}
}

// TestPromoteTwiceAtOnce checks R2 and H7: promoting two nodes concurrently leaves one active, in
// the highest epoch.
// Faults: H7 (two real nodes promoted at once)
func TestPromoteTwiceAtOnce(t *testing.T) {
	t.Parallel()
	c := cluster.Processes(t, cluster.Spec{Nodes: cluster.Hot("a", "b", "c"), K: 1})
	c.Node("a").MustPromote()
	for _, n := range c.Others("a") {
		n.WaitCaughtUp(c.Node("a"), 30*time.Second)
	}
	c.Node("a").Kill()
	results := make(chan error, 2)
	for _, n := range c.Others("a") {
		go func() {
			_, err := n.Promote(admin.PromoteRequest{})
			results <- err
		}()
	}
	if first, second := <-results, <-results; first != nil && second != nil {
		t.Logf("each fenced the other: %v; %v", first, second)
		c.Others("a")[0].MustPromote() // neither won, so the next promotion must succeed
	}
	cluster.Until(t, 20*time.Second, func() error {
		var active []string
		var epochs []wal.Epoch
		for _, n := range c.Others("a") {
			s, err := n.Status()
			if err != nil {
				return err
			}
			epochs = append(epochs, s.Epoch)
			if s.Role == admin.RoleActive {
				active = append(active, n.Name)
			}
		}
		if len(active) != 1 || epochs[0] != epochs[1] {
			return fmt.Errorf("active %v, epochs %v", active, epochs)
		}
		return nil
	})
}
