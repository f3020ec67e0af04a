//go:build e2e

package migration

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"repld/internal/operate/admin"
	"repld/test/support/cluster"
)

// writers change all types on a server, and count what was acknowledged.
type writers struct {
	stop  chan struct{}
	wg    sync.WaitGroup
	acked atomic.Int64
}

func startWriters(s *server) *writers {
	w := &writers{stop: make(chan struct{})}
	ctx := context.Background()
	for n := range 4 {
		w.wg.Go(func() {
			r := rand.New(rand.NewPCG(uint64(n), 7))
			for i := 0; ; i++ {
				select {
				case <-w.stop:
					return
				case <-time.After(time.Millisecond):
				}
				key := fmt.Sprint("w:", r.IntN(50))
				_, err := s.TxPipelined(ctx, func(p redis.Pipeliner) error {
					p.Incr(ctx, "counter")
					p.HIncrBy(ctx, "h"+key, fmt.Sprint("f", r.IntN(100)), 1)
					return nil
				})
				if err == nil {
					w.acked.Add(1)
				}
				switch i % 9 {
				case 0:
					s.Set(ctx, key, i, time.Duration(1+r.IntN(200))*time.Millisecond)
				case 1:
					s.LPush(ctx, "l"+key, i)
				case 2:
					s.RPop(ctx, "l"+key)
				case 3:
					s.ZIncrBy(ctx, "z"+key, 1.5, fmt.Sprint(r.IntN(20)))
				case 4:
					s.XAdd(ctx, &redis.XAddArgs{Stream: "x" + key, MaxLen: 50, Values: []any{"n", i}})
				case 5:
					s.SPop(ctx, "s"+key)
					s.SAdd(ctx, "s"+key, i, i+1)
				case 6:
					s.Persist(ctx, key)
				case 7:
					s.Eval(ctx, "redis.call('append', KEYS[1], ARGV[1]) return redis.call('incr', KEYS[2])", []string{"a" + key, "scripted"}, "x")
				case 8:
					s.Rename(ctx, "a"+key, "b"+key)
				}
			}
		})
	}
	return w
}

func (w *writers) end() {
	close(w.stop)
	w.wg.Wait()
}

// waitImportCaughtUp waits until the live import has caught up with its source.
func waitImportCaughtUp(t testing.TB, c *cluster.Cluster) {
	t.Helper()
	waitImportWithin(t, c, 0)
}

// waitImportWithin is for a source under writes, where a lag of 0 bytes would take luck.
func waitImportWithin(t testing.TB, c *cluster.Cluster, lagBytes int64) {
	t.Helper()
	cluster.Until(t, 2*time.Minute, func() error {
		for _, n := range c.Nodes() {
			if !n.Alive() {
				continue
			}
			a := n.Admin()
			r, err := admin.Follow.Call(context.Background(), a, admin.FollowRequest{Do: admin.FollowStatus}, nil)
			a.Close()
			if err != nil || !r.Linked || r.Behind < 0 || r.Behind > lagBytes {
				return fmt.Errorf("%+v, %w", r, errors.Join(err, errors.New("not close")))
			}
		}
		return nil
	})
}

// TestFollow runs a live import from a Redis under writes while either side is killed at random
// times and the active changes. Afterwards both hold the same data, and clients write to the
// cluster.
func TestFollow(t *testing.T) {
	old := newServer(t, "--repl-backlog-size", "64mb", "--appendonly", "yes")
	fill(t, old.Client, 500)
	c := cluster.Processes(t, cluster.Spec{Nodes: cluster.Hot("a", "b"), K: 1})
	a, b := c.Node("a"), c.Node("b")
	a.MustPromote()
	w := startWriters(old)
	if out, err := replctl(t, b, "import", "redis://"+old.addr); err != nil {
		t.Fatal(out, err)
	}
	if err := a.Redis().Set(t.Context(), "mine", 1, 0).Err(); err == nil || !strings.HasPrefix(err.Error(), "READONLY") {
		t.Errorf("a client's write while a Redis is followed: %v", err)
	}
	active, other := a, b
	for round := range rounds() {
		// Randomizes the time of the kill.
		time.Sleep(time.Duration(rand.IntN(300)) * time.Millisecond)
		switch round % 3 {
		case 0: // the active comes back
			active.Kill()
			active.Start()
			active.MustPromote()
		case 1: // the other one takes over
			active.Kill()
			active.Start()
			other.MustPromote()
			active, other = other, active
		case 2:
			old.kill()
			old.start()
		}
		t.Logf("round %d: %s is active, %d transactions were acknowledged", round, active.Name, w.acked.Load())
		other.WaitCaughtUp(active, time.Minute)
		waitImportWithin(t, c, 16<<10)
	}
	w.end()
	waitImportCaughtUp(t, c)
	waitEqual(t, active.Redis(), old.Client)
	active.Verify()

	w = startWriters(old)
	cluster.Until(t, time.Minute, func() error {
		if w.acked.Load() == 0 {
			return errors.New("nobody writes to the old server yet")
		}
		return nil
	})
	if out, err := replctl(t, other, "import", "--cut-over"); err != nil {
		t.Fatal(out, err)
	}
	w.end()
	waitEqual(t, active.Redis(), old.Client)
	if err := old.Set(t.Context(), "late", 1, 0).Err(); err == nil {
		t.Error("the old server still takes writes")
	}
	if err := active.Redis().Incr(t.Context(), "counter").Err(); err != nil {
		t.Error("clients cannot write here:", err)
	}
}

// TestCutOverKilled kills the active at a random point of a cut-over. Afterwards either the old
// server accepts writes and the import continues, or the cluster accepts writes and has all data,
// but never both.
func TestCutOverKilled(t *testing.T) {
	old := newServer(t, "--repl-backlog-size", "64mb")
	fill(t, old.Client, 10)
	c := cluster.Processes(t, cluster.Spec{Nodes: cluster.Hot("a")})
	a := c.Node("a")
	c.WaitActive(0, time.Minute)
	if out, err := replctl(t, a, "import", "redis://"+old.addr); err != nil {
		t.Fatal(out, err)
	}
	w := startWriters(old)
	ctx := t.Context()
	taken := map[bool]int{}
	for range 2 * rounds() {
		waitImportWithin(t, c, 16<<10)
		asked := make(chan error, 1)
		go func() {
			client := a.Admin()
			defer client.Close()
			_, err := admin.Follow.Call(ctx, client, admin.FollowRequest{Do: admin.FollowCutOver}, nil)
			asked <- err
		}()
		// Randomizes the time of the kill.
		time.Sleep(time.Duration(rand.IntN(25)) * time.Millisecond)
		a.Kill()
		said := <-asked
		a.Start()
		here := false
		cluster.Until(t, time.Minute, func() error {
			mine, its := a.Redis().Set(ctx, "probe", 1, 0).Err(), old.Set(ctx, "probe", 1, 0).Err()
			if here = mine == nil; here && its == nil {
				t.Fatal("both take writes")
			}
			if !here && its != nil {
				return fmt.Errorf("here: %w, there: %w", mine, its)
			}
			return nil
		})
		if taken[here]++; here {
			t.Logf("cut over although the active died: %v", said)
			break
		}
	}
	w.end()
	t.Logf("taken back %d times, finished %d times", taken[false], taken[true])
	if taken[true] == 0 {
		waitImportCaughtUp(t, c)
		if out, err := replctl(t, a, "import", "--cut-over"); err != nil {
			t.Fatal(out, err)
		}
	}
	for _, client := range []*redis.Client{a.Redis(), old.Client} {
		client.Del(ctx, "probe") // one side refuses, and may or may not have the key
	}
	got, want := content(t, a.Redis()), content(t, old.Client)
	for _, m := range []map[string]string{got, want} {
		maps.DeleteFunc(m, func(k, _ string) bool { return k == "0 probe" || strings.HasPrefix(k, "0 w:") })
	}
	requireEqual(t, "after the cut-over", got, want)
}

// waitEqual waits until two idle servers hold the same data. Short-lived keys have to expire first.
func waitEqual(t testing.TB, here, there *redis.Client) {
	t.Helper()
	deadline := time.Now().Add(time.Minute)
	for {
		got, want := content(t, here), content(t, there)
		if maps.Equal(got, want) {
			return
		}
		if time.Now().After(deadline) {
			requireEqual(t, "after a minute", got, want)
		}
	}
}

// rounds returns the number of kills.
func rounds() int {
	if os.Getenv("NIGHTLY") != "" {
		return 21
	}
	return 3
}

// TestAbort checks that a live import can be aborted and that a failed cut-over leaves both sides
// unchanged.
func TestAbort(t *testing.T) {
	old := newServer(t)
	fill(t, old.Client, 10)
	c := cluster.Processes(t, cluster.Spec{Nodes: cluster.Hot("a")})
	a := c.Node("a")
	cluster.Until(t, time.Minute, func() error { return a.Redis().Set(context.Background(), "mine", 1, 0).Err() })
	if _, err := replctl(t, a, "import", "redis://"+old.addr); err == nil || !strings.Contains(err.Error(), "not empty") {
		t.Fatalf("into a state that has keys: %v", err)
	}
	if err := a.Redis().Del(t.Context(), "mine").Err(); err != nil {
		t.Fatal(err)
	}
	if err := old.ConfigSet(t.Context(), "requirepass", "secret").Err(); err != nil {
		// Existing connections stay open.
		t.Fatal(err)
	}
	if _, err := replctl(t, a, "import", "redis://"+old.addr); err == nil || !strings.Contains(err.Error(), "NOAUTH") {
		t.Fatalf("without the password: %v", err)
	}
	password := filepath.Join(t.TempDir(), "password")
	if err := os.WriteFile(password, []byte("secret\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	if out, err := replctl(t, a, "import", "redis://"+old.addr, "--password-file", password); err != nil {
		t.Fatal(out, err)
	}
	waitImportCaughtUp(t, c)
	if out, err := replctl(t, a, "import", "--abort"); err != nil {
		t.Fatal(out, err)
	}
	if n, err := a.Redis().DBSize(t.Context()).Result(); n != 0 || err != nil {
		t.Errorf("%d keys are left, %v", n, err)
	}
	for _, client := range []*redis.Client{a.Redis(), old.Client} {
		if err := client.Set(t.Context(), "mine", 2, 0).Err(); err != nil {
			t.Error(err)
		}
	}
}

// TestWaitForCutOver checks that a write on a forwarding standby waits during a live import and
// executes after the cut-over.
func TestWaitForCutOver(t *testing.T) {
	old := newServer(t)
	fill(t, old.Client, 10)
	c := cluster.Processes(t, cluster.Spec{Nodes: cluster.Hot("a", "b"), K: 1, Forward: true})
	a, b := c.Node("a"), c.Node("b")
	a.MustPromote()
	if out, err := replctl(t, a, "import", "redis://"+old.addr); err != nil {
		t.Fatal(out, err)
	}
	written := make(chan error, 1)
	go func() { written <- b.Redis().Incr(context.Background(), "number").Err() }()
	select {
	case err := <-written:
		t.Fatalf("it did not wait: %v", err)
	case <-time.After(300 * time.Millisecond):
	}
	if out, err := replctl(t, b, "import", "--cut-over"); err != nil {
		t.Fatal(out, err)
	}
	if err := <-written; err != nil {
		t.Error(err)
	}
	if n := a.Redis().Get(t.Context(), "number").Val(); n != "-12344" {
		t.Errorf("got %s, want -12344: once", n)
	}
}

// TestAnotherStream covers a restarted source whose old link still delivers data. The import must
// not report that it has caught up, or allow a cut-over, until it follows the new stream. The test
// simulates this by changing the replication ID while the link is up.
func TestAnotherStream(t *testing.T) {
	old := newServer(t, "--enable-debug-command", "yes")
	fill(t, old.Client, 10)
	c := cluster.Processes(t, cluster.Spec{Nodes: cluster.Hot("a")})
	a := c.Node("a")
	a.MustPromote()
	if out, err := replctl(t, a, "import", "redis://"+old.addr); err != nil {
		t.Fatal(out, err)
	}
	waitImportCaughtUp(t, c)
	if err := old.Do(t.Context(), "DEBUG", "CHANGE-REPL-ID").Err(); err != nil {
		t.Fatal(err)
	}
	operator := a.Admin()
	defer operator.Close()
	if r, err := admin.Follow.Call(t.Context(), operator, admin.FollowRequest{Do: admin.FollowStatus}, nil); err != nil || r.Behind >= 0 {
		t.Errorf("the distance to another stream: %+v, %v", r, err)
	}
	if out, err := replctl(t, a, "import", "--cut-over"); err == nil || !strings.Contains(out+err.Error(), "new replication ID") {
		t.Fatalf("cut-over: %s, %v", out, err)
	}
	if err := old.Set(t.Context(), "goes on", 1, 0).Err(); err != nil {
		t.Fatal(err)
	}
	if err := old.Do(t.Context(), "CLIENT", "KILL", "TYPE", "replica").Err(); err != nil {
		t.Fatal(err)
	}
	waitImportCaughtUp(t, c)
	if out, err := replctl(t, a, "import", "--cut-over"); err != nil || a.Redis().Get(t.Context(), "goes on").Val() != "1" {
		t.Fatal(out, err)
	}
}
