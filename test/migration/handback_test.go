//go:build e2e

package migration

import (
	"context"
	"errors"
	"fmt"
	"net"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"repld/test/support/cluster"
	"repld/test/support/proc/redisproc"
)

// startCounter increments a counter until end is called, which returns the numbers of acked and
// unknown increments.
func startCounter(t testing.TB, c *redis.Client) (end func() (acked, unknown int64)) {
	var acked, unknown atomic.Int64
	ctx, stop := context.WithCancel(t.Context())
	var wg sync.WaitGroup
	for range 4 {
		wg.Go(func() {
			for tick := time.Tick(time.Millisecond); ctx.Err() == nil; <-tick {
				if err := c.Incr(context.Background(), "counted").Err(); err == nil {
					acked.Add(1)
				} else if !cluster.Refused(err) {
					unknown.Add(1)
				}
			}
		})
	}
	cluster.Until(t, time.Minute, func() error {
		if acked.Load() < 20 {
			return errors.New("nobody writes")
		}
		return nil
	})
	return func() (int64, int64) { stop(); wg.Wait(); return acked.Load(), unknown.Load() }
}

// TestHandBack checks that the old server replicates from the cluster after the cut-over and takes
// over again with every acked write. The cluster then refuses writes, even after a crash.
func TestHandBack(t *testing.T) {
	a, old, ctx := startActive(t), newServer(t), t.Context()
	must := func(want string, args ...string) {
		t.Helper()
		if out, err := replctl(t, a, append([]string{"import"}, args...)...); !strings.Contains(fmt.Sprint(out, err), want) {
			t.Fatalf("%s%v\nwant %q", out, err, want)
		}
	}
	url := "redis://" + old.addr
	fill(t, old.Client, 200)
	must("not a replica of this node", url, "--hand-back")
	must("replicating from", url)
	must("want the HOST:PORT", "--cut-over", "--way-back", "here")
	runCommands(old.Client, "CONFIG SET replica-read-only no")
	must("accepts writes even as a replica", "--cut-over")
	runCommands(old.Client, "CONFIG SET replica-read-only yes")
	cluster.Until(t, time.Minute, func() error { // retry until the import has reconnected
		_, err := replctl(t, a, "import", "--cut-over", "--way-back", a.TCP)
		return err
	})
	old.waitCaughtUp(a)

	runCommands(old.Client, "ACL SETUSER default -replicaof")
	must("This cluster still accepts writes", url, "--hand-back")
	runCommands(old.Client, "ACL SETUSER default +replicaof")

	end := startCounter(t, a.Redis())
	must("handed back", url, "--hand-back")
	acked, _ := end()
	// After the cut-over and the hand-back. Both fail, as this Redis has no configuration file.
	got := old.InfoMap(ctx, "commandstats").Item("Commandstats", "cmdstat_config|rewrite")
	if !strings.HasPrefix(got, "calls=2,") {
		t.Errorf("CONFIG REWRITE: %q", got)
	}
	if out, err := replctl(t, a, "status"); !strings.Contains(out, "handed back") || !strings.Contains(fmt.Sprint(err), "exit status 3") {
		t.Errorf("status after the hand-back: %s%v", out, err)
	}
	requireEqual(t, "handed back", content(t, old.Client), content(t, a.Redis()))
	if n, err := old.Incr(ctx, "counted").Result(); n != acked+1 {
		t.Errorf("the old server counts %d, %v; want %d", n, err, acked+1)
	}
	a.Kill()
	a.Start()
	cluster.Until(t, time.Minute, func() error {
		err := a.Redis().Incr(ctx, "counted").Err()
		if err == nil {
			t.Fatal("both take writes")
		}
		if strings.Contains(err.Error(), "handed its writes back") {
			_, err = replctl(t, a, "import", url, "--hand-back")
		}
		return err
	})
	if err := a.Redis().Do(ctx, "PSYNC", "?", "-1").Err(); err == nil || !strings.Contains(err.Error(), "out of date") {
		t.Errorf("a Redis that is made a replica again would lose its writes: %v", err)
	}
	must("import --abort --force", "--abort")
	if a.Redis().Do(ctx, "REPLICAOF", "NO", "ONE").Err() == nil {
		t.Error("REPLICAOF NO ONE succeeds on a node that refuses writes")
	}
	must("this cluster accepts writes again", "--abort", "--force")
	if err := a.Redis().Do(ctx, "REPLICAOF", "NO", "ONE").Err(); err != nil {
		t.Errorf("REPLICAOF NO ONE on the active: %v", err)
	}
	if n, err := a.Redis().Incr(ctx, "counted").Result(); n != acked+1 {
		t.Errorf("the cluster counts %d, %v; want %d", n, err, acked+1)
	}
}

// TestOldSentinelCutsOver checks that a stock Redis Sentinel can move its clients to repld without
// losing acked writes.
func TestOldSentinelCutsOver(t *testing.T) {
	a, old, ctx := startActive(t), newServer(t), t.Context()
	host, port, _ := net.SplitHostPort(old.addr)
	refusal := a.Redis().Do(ctx, "REPLICAOF", host, port).Err()
	if refusal == nil || !strings.Contains(refusal.Error(), "only an operator") {
		t.Errorf("REPLICAOF by a client: %v", refusal)
	}
	fill(t, old.Client, 10)
	if out, err := replctl(t, a, "import", "redis://"+old.addr, "--sentinel", a.TCP); err != nil {
		t.Fatal(out, err)
	}
	addr, conf := cluster.FreeAddr(t), filepath.Join(t.TempDir(), "sentinel.conf")
	args, err := redisproc.Sentinel{File: conf, Addr: addr, Name: "old", Master: old.addr, Quorum: 1}.Configure()
	cluster.Must(t, err)
	runInBackground(t, "redis-server", args...)
	sentinel := redis.NewSentinelClient(&redis.Options{Addr: addr})
	defer sentinel.Close()
	client := redis.NewFailoverClient(&redis.FailoverOptions{MasterName: "old", SentinelAddrs: []string{addr}, MaxRetries: -1})
	defer client.Close()
	cluster.Until(t, time.Minute, func() error { return client.Ping(ctx).Err() })

	end := startCounter(t, client)
	cluster.Until(t, time.Minute, func() error { return sentinel.Failover(ctx, "old").Err() })
	cluster.Until(t, time.Minute, func() error { return client.Do(ctx, "REPLD.EPOCH").Err() })
	acked, unknown := end()
	if n, err := a.Redis().Get(ctx, "counted").Int64(); n < acked || n > acked+unknown {
		t.Errorf("counted %d, %v; %d were acknowledged, %d unknown", n, err, acked, unknown)
	}
	old.waitCaughtUp(a)
	requireEqual(t, "the old server follows", content(t, old.Client), content(t, a.Redis()))
}
