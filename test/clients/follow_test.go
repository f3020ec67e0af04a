//go:build e2e

package clients

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"repld/test/support/cluster"
)

// counter tracks the replies to one client's sequential increments.
type counter struct {
	mu     sync.Mutex
	acked  int64 // increments that were answered
	last   int64 // the newest answer
	wrong  string
	errors map[string]int
	pauses cluster.PauseMeter
}

func (c *counter) ok(n int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.acked++
	c.pauses.Success()
	if n <= c.last {
		c.wrong = fmt.Sprintf("answered %d after %d: an increment is lost", n, c.last)
	}
	c.last = n
}

func (c *counter) failed(text string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.errors == nil {
		c.errors = map[string]int{}
	}
	c.errors[text[:min(len(text), 80)]]++
}

func (c *counter) state() (acked int64, wrong string, errs map[string]int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	all := map[string]int{}
	for k, v := range c.errors {
		all[k] = v
	}
	return c.acked, c.wrong, all
}

// counters maps client names to their counters.
type counters map[string]*counter

// progress waits until every client has made progress.
func (all counters) progress(t *testing.T, after string) {
	t.Helper()
	const more = 10
	from := map[string]int64{}
	for name, n := range all {
		from[name], _, _ = n.state()
	}
	began := time.Now()
	cluster.Until(t, 2*time.Minute, func() error {
		for name, n := range all {
			acked, _, errs := n.state()
			if acked-from[name] < more {
				return fmt.Errorf("%s does not go on after %s: %d steps, errors %v", name, after, acked-from[name], errs)
			}
		}
		return nil
	})
	t.Logf("after %s all of %d clients went on within %s", after, len(all), time.Since(began).Round(time.Millisecond))
}

// report fails the test on any wrong reply and returns each client's number of acked increments.
func (all counters) report(t *testing.T) map[string]int64 {
	t.Helper()
	steps := map[string]int64{}
	for name, n := range all {
		acked, wrong, errs := n.state()
		if wrong != "" {
			t.Errorf("%s: %s", name, wrong)
		}
		t.Logf("%s: %d steps, errors %v", name, acked, errs)
		steps[name] = acked
	}
	return steps
}

// TestFollow checks that unmodified Redis clients follow a switchover and an automatic failover
// through the Sentinel API. Each client must make progress after both, and no acked increment may
// be lost.
//
// Faults: P1 (SIGKILL of the active under go-redis, redis-py, ioredis, node-redis and rueidis)
func TestFollow(t *testing.T) {
	clients := map[string]clientStarter{"go-redis": goRedis}
	if installed(t, interpreter, "-c", "import redis") {
		clients["redis-py"] = program([]string{interpreter, filepath.Join("py", "redispy.py")})
	}
	for name, file := range map[string]string{"ioredis": "ioredis.cjs", "node-redis": "noderedis.cjs"} {
		if argv := npm(t, file); argv != nil {
			clients[name] = program(argv)
		}
	}
	if argv := golang(t, "rueidis"); argv != nil {
		clients["rueidis"] = program(argv)
	}
	c := startSentinelCluster(t, cluster.Spec{Automatic: true, Failover: "  backoff: 0s\n"})
	all := counters{}
	var stops []func()
	for name, start := range clients {
		all[name] = new(counter)
		stops = append(stops, start(t, c, name, all[name]))
	}
	stop := sync.OnceFunc(func() {
		for _, s := range stops {
			s()
		}
	})
	defer stop()
	overFailovers(t, c, nil, func(after string) { all.progress(t, after) })
	stop()
	active, _ := c.WaitActive(0, limit)
	for name, acked := range all.report(t) {
		got, err := active.Redis().Get(context.Background(), name).Int64()
		if err != nil || got < acked {
			t.Errorf("%s was told of %d increments, the counter is %d (%v)", name, acked, got, err)
		}
	}
}

// clientStarter starts a client that increments key through Sentinel, and returns a function that
// stops it.
type clientStarter func(t *testing.T, c *cluster.Cluster, key string, n *counter) (stop func())

func sentinels(c *cluster.Cluster) (addrs []string) {
	for _, n := range c.Nodes() {
		addrs = append(addrs, n.SentinelAddr)
	}
	return addrs
}

// goRedis is go-redis' FailoverClient with its defaults.
func goRedis(_ *testing.T, c *cluster.Cluster, key string, n *counter) func() {
	r := redis.NewFailoverClient(&redis.FailoverOptions{MasterName: "test", SentinelAddrs: sentinels(c)})
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan struct{})
	go func() {
		defer close(done)
		for ctx.Err() == nil {
			v, err := r.Incr(ctx, key).Result()
			if err != nil {
				n.failed(err.Error())
				continue
			}
			n.ok(v)
		}
	}()
	return func() {
		cancel()
		<-done
		_ = r.Close()
	}
}

// program is a client that prints "ok N" or "err REASON" for each increment, until its standard
// input ends.
func program(argv []string) clientStarter {
	return func(t *testing.T, c *cluster.Cluster, key string, n *counter) func() {
		argv := append(append(slices.Clip(argv), "test", key), sentinels(c)...)
		_, stop := startProgram(t, c.Dir, key, argv, n.read)
		return stop
	}
}

func (c *counter) read(out io.Reader) {
	for lines := bufio.NewScanner(out); lines.Scan(); {
		kind, rest, _ := strings.Cut(lines.Text(), " ")
		v, err := strconv.ParseInt(rest, 10, 64)
		switch {
		case kind == "ok" && err == nil:
			c.ok(v)
		case kind == "err":
			c.failed(rest)
		case kind == "wrong":
			c.mu.Lock()
			c.wrong = rest
			c.mu.Unlock()
		}
	}
}
