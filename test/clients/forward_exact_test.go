//go:build e2e

package clients

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"repld/test/support/cluster"
	"repld/test/support/cluster/harness"
	"repld/test/support/testenv"
)

// exactClients are clients that know each reply in advance, and end at the first other one.
type exactClients struct {
	t  *testing.T
	mu struct {
		sync.Mutex
		steps    map[string]int
		failures []string
	}
}

func (c *exactClients) report(name string, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.mu.steps[name]++
	if err != nil {
		c.mu.failures = append(c.mu.failures, fmt.Sprintf("%s: %v", name, err))
	}
}

// progress waits until each of so many clients has taken more steps.
func (c *exactClients) progress(clients int, after string) {
	c.t.Helper()
	c.mu.Lock()
	clear(c.mu.steps)
	c.mu.Unlock()
	cluster.Until(c.t, limit, func() error {
		c.mu.Lock()
		defer c.mu.Unlock()
		if c.mu.failures != nil {
			c.t.Fatalf("after %s: %q", after, c.mu.failures)
		}
		advanced := 0
		for _, steps := range c.mu.steps {
			advanced += min(steps/3, 1)
		}
		if advanced < clients {
			return fmt.Errorf("after %s, the steps are %v", after, c.mu.steps)
		}
		return nil
	})
}

// exactStep sends step n through r, and then calls flush.
func exactStep(ctx context.Context, r redis.Cmdable, key string, n int, flush func()) error {
	added := r.XAdd(ctx, &redis.XAddArgs{Stream: key + ":stream", Values: []any{"n", n}})
	sent := []redis.Cmder{
		r.Set(ctx, key, n, 0), r.Get(ctx, key), r.Incr(ctx, key+":counter"), r.HSet(ctx, key+":hash", n, n),
		r.RPush(ctx, key+":list", n, "last"), r.LPop(ctx, key+":list"), r.XLen(ctx, key+":stream"),
		r.LPop(ctx, key+":list"),
	}
	flush()
	for i, want := range []any{"OK", n, n, 1, 2, n, n, "last"} {
		if sent[i].Err() != nil || !strings.HasSuffix(sent[i].String(), fmt.Sprint(": ", want)) {
			return fmt.Errorf("%v, want %v", sent[i], want)
		}
	}
	return added.Err()
}

// startGoRedis starts a client that sends its steps as single commands, or in pipelines from begin.
func (c *exactClients) startGoRedis(name string, client *redis.Client, begin func() redis.Pipeliner) {
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() {
		var err error
		for n := 1; err == nil && ctx.Err() == nil; n++ {
			if ctx := context.WithoutCancel(ctx); begin == nil {
				err = exactStep(ctx, client, name, n, func() {})
			} else {
				pipeline := begin()
				err = exactStep(ctx, pipeline, name, n, func() {
					_, _ = pipeline.Exec(ctx) // each command has its error
				})
			}
			c.report(name, err)
		}
	})
	c.t.Cleanup(func() {
		cancel()
		running.Wait()
	})
}

func (c *exactClients) startRedisPy(dir, socket string) {
	startProgram(c.t, dir, "redis-py", []string{interpreter, "py/redispy_exact.py", socket}, func(out io.Reader) {
		for lines := bufio.NewScanner(out); lines.Scan(); {
			var err error
			if !strings.HasPrefix(lines.Text(), "ok") {
				err = fmt.Errorf("%s", lines.Text())
			}
			c.report("redis-py", err)
		}
	})
}

// R21: clients without retries on a standby's socket get every true reply and no error, while the
// active is killed, frozen or cut off. NIGHTLY=1 injects 100 faults.
//
// Faults: P1, W1 (the active is killed, frozen or isolated under forwarded writes)
func TestForwardedWritesRunOnce(t *testing.T) {
	t.Run("this release", func(t *testing.T) { testForwardedWritesRunOnce(t, "") })
	t.Run("active of the last release", func(t *testing.T) {
		testenv.Long(t)
		testForwardedWritesRunOnce(t, cluster.Released(t, cluster.LastRelease))
	})
}

func testForwardedWritesRunOnce(t *testing.T, oldRepld string) {
	if !installed(t, interpreter, "-c", "import redis") {
		return
	}
	c := cluster.Initialized(t, harness.Spec{
		Network: harness.Namespaces, Init: harness.Init{Archive: true, Settings: cluster.WithSuspect(time.Second)},
	})
	home, app := c.Node("a"), c.User("app")
	for _, n := range c.Others(home.Name) {
		if oldRepld != "" {
			makeStandby(t, c, n)
			n.Upgrade(oldRepld)
			n.Restart()
			c.WaitHealthy()
		}
	}
	makeStandby(t, c, home)
	setCredentials(t, app)
	all := &exactClients{t: t}
	all.mu.steps = map[string]int{}
	client, count := c.Connect(home.OverSocket(app)), 4
	all.startRedisPy(c.Dir, home.Socket)
	all.startGoRedis("commands", client, nil)
	all.startGoRedis("transactions", client, client.TxPipeline)
	all.startGoRedis("pipelines", client, client.Pipeline)
	faults := 3
	if rounds() > 1 {
		faults = 100
	}
	for i := range faults {
		c.WaitHealthy()
		makeStandby(t, c, home)
		c.WaitHealthy()
		all.progress(count, "a repair")
		active, status := c.WaitActive(0, limit)
		name, repair := injectFault(t, c, active, i)
		c.WaitActive(status.Epoch, limit, active.Name)
		all.progress(count, name)
		repair()
	}
	c.WaitHealthy()
	all.progress(count, "the last repair")
	home.Verify()
}

// injectFault kills, freezes or isolates a node, in turn.
func injectFault(t *testing.T, c *cluster.Cluster, n *cluster.Node, turn int) (name string, repair func()) {
	switch turn % 3 {
	case 0:
		n.Kill()
		return "a kill", n.Start
	case 1:
		n.Pause()
		return "a freeze", n.Resume
	}
	host := c.Net.Host(n.Name)
	cluster.Must(t, host.Unplug(0))
	return "a partition", func() { cluster.Must(t, host.Plug(0)) }
}
