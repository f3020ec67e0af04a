//go:build e2e

package e2e

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"golang.org/x/sync/errgroup"

	"repld/test/support/cgroup"
	"repld/test/support/cluster"
	"repld/test/support/cluster/harness"
	"repld/test/support/testenv"
)

// R29: a cgroup of the budget's size kills no node under sustained writes with large values,
// backups, a purge and a flush. REPLD_FOR sets the duration of the writes.
func TestSustainedWritesFitTheCgroup(t *testing.T) {
	testenv.Long(t)
	duration, err := time.ParseDuration(cmp.Or(os.Getenv("REPLD_FOR"), "20s"))
	cluster.Must(t, err)
	for _, mib := range []int64{128, 256} {
		t.Run(fmt.Sprint(mib), func(t *testing.T) {
			c := startInCgroups(t, mib<<20)
			active := c.active()
			ctx, stop := context.WithTimeout(t.Context(), duration)
			defer stop()
			var load errgroup.Group
			for seed := range byte(8) {
				load.Go(func() error { return writeMixed(ctx, active.Redis().WithTimeout(time.Minute), seed) })
			}
			for ctx.Err() == nil {
				c.shell(active, "replctl backup create --digest --note scheduled 2>/dev/null && replctl backup expire --keep 1 --grace 1s", 0)
			}
			cluster.Must(t, load.Wait())
			c.shell(active, "replctl purge --force", 0)
			c.do("FLUSHALL")
			c.shell(active, "replctl verify && replctl wait --nodes", 0)
			c.logPeaks()
		})
	}
}

// R29: the same holds while the nodes replace their state, with full caches.
func TestReseedsFitTheCgroup(t *testing.T) {
	testenv.Long(t)
	for _, mib := range []int64{128, 256} {
		t.Run(fmt.Sprint(mib), func(t *testing.T) {
			c := startInCgroups(t, mib<<20)
			for range 4 {
				active := c.active()
				ctx, stop := context.WithTimeout(t.Context(), 8*time.Second)
				var load errgroup.Group
				for seed := range byte(8) {
					load.Go(func() error { return writeMixed(ctx, active.Redis().WithTimeout(time.Minute), seed) })
				}
				err := load.Wait()
				stop()
				cluster.Must(t, err)
				c.shell(active, "replctl verify && replctl switchover && replctl wait --nodes", 0)
				c.shell(c.active(), "replctl reseed "+active.Name+" && replctl wait --nodes", 0)
			}
			c.shell(c.active(), "replctl verify", 0)
			c.logPeaks()
		})
	}
}

// logPeaks fails if a node has been killed.
func (c *undoCluster) logPeaks() {
	for _, n := range c.Nodes() {
		c.t.Log(n.Name, c.find(read(c.t, fmt.Sprint("/proc/", n.Process().PID(), "/status")), "VmHWM.*"))
	}
}

// startInCgroups starts a cluster from replctl init whose nodes take their budget from a cgroup.
func startInCgroups(t *testing.T, limit int64) *undoCluster {
	var groups []cgroup.Group
	t.Cleanup(func() { // after the nodes have stopped
		for _, g := range groups {
			cluster.Must(t, g.Remove())
		}
	})
	settings := func(n *harness.Node) harness.Settings {
		g, err := cgroup.New(limit)
		if err != nil {
			testenv.Unsupported(t, "nested memory cgroups", "%v", err)
		}
		groups = append(groups, g)
		n.Wrapper = g.Wrapper()
		return cluster.WithSuspect(cluster.LenientSuspect)(n)
	}
	return &undoCluster{cluster.Initialized(t, harness.Spec{Init: harness.Init{Archive: true, Settings: settings}}), t}
}

// writeMixed writes and reads strings of up to 3 MB, hashes and queues until ctx ends.
func writeMixed(ctx context.Context, client *redis.Client, seed byte) error {
	source := rand.NewChaCha8([32]byte{seed})
	random, value := rand.New(source), make([]byte, 3e6)
	_, _ = source.Read(value) // never fails
	for ctx.Err() == nil {
		p := client.Pipeline()
		for range 100 {
			small := value[random.IntN(1e6):][:1000]
			p.Set(ctx, fmt.Sprint("string", random.IntN(300_000)), small, time.Hour)
			p.HSet(ctx, fmt.Sprint("hash", random.IntN(1000)), random.IntN(200), small[:200])
			p.Get(ctx, fmt.Sprint("string", random.IntN(300_000)))
			p.LPush(ctx, "queue", small)
		}
		p.LTrim(ctx, "queue", 0, 10_000)
		if large := fmt.Sprint("large", random.IntN(50)); random.IntN(10) == 0 {
			p.Set(ctx, large, value[:random.IntN(len(value))], 0)
			p.Get(ctx, large)
		}
		replies, _ := p.Exec(context.WithoutCancel(ctx)) // each reply has its error
		for _, r := range replies {
			if err := r.Err(); err != nil && !errors.Is(err, redis.Nil) {
				return err
			}
		}
	}
	return nil
}
