//go:build e2e

package e2e

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"repld/test/support/cluster"
	"repld/test/support/cluster/harness"
)

// R29: a write that limits.memory cannot hold is refused, and succeeds once the setting is raised.
func TestMemoryBudget(t *testing.T) {
	t.Parallel()
	c := cluster.Processes(t, cluster.Spec{Nodes: cluster.Hot("a"), Web: true})
	a := c.Node("a")
	writeWith := func(memory string) error {
		a.Stop()
		cluster.Must(t, a.Configure(harness.Settings{"limits.memory": memory}))
		cluster.Must(t, a.Node.Start(t.Context()))
		cluster.Until(t, harness.RecoveryLimit, func() error { return a.Redis().Set(t.Context(), "small", 1, 0).Err() })
		return a.Redis().HSet(t.Context(), "large", "field", strings.Repeat("x", 20<<20)).Err()
	}
	if err := writeWith("128MiB"); err == nil || !regexp.MustCompile("^OOM .*raise limits.memory").MatchString(err.Error()) {
		t.Fatalf("got %v", err)
	}
	_, metrics := httpGet(t, a, "/metrics")
	_, page := httpGet(t, a, "/")
	for want, text := range map[string]string{
		`repld_memory_refusals_total\S* 1\n`:               metrics,
		`repld_memory_part_bytes\S*part="caches"\S* [1-9]`: metrics,
		`go_gc_gomemlimit_bytes\S* [0-9.]+e\+07`:           metrics,
		`"Budget">128.0 MiB`:                               page,
		`mem_budget:134217728`:                             a.Redis().Info(t.Context(), "memory").Val(),
	} {
		if !regexp.MustCompile(want).MatchString(text) {
			t.Errorf("no match for %s in:\n%s", want, text)
		}
	}
	cluster.Must(t, writeWith("512MiB"))
}

// R33: a small node with a full cache moves a backlog as job queues do, also through a standby.
func TestSmallNodeMovesABacklogInOneScript(t *testing.T) {
	t.Parallel()
	const jobs = 30_000
	c := cluster.Processes(t, cluster.Spec{Nodes: cluster.Hot("a", "b"), K: 1})
	for _, n := range []*cluster.Node{c.Node("a"), c.Node("b")} {
		n.Stop()
		cluster.Must(t, n.Configure(harness.Settings{
			"limits.memory": "512MiB", "limits.script": "2m", "limits.commit_timeout": "1m",
			"state.cache": "auto", "client.forward": "on",
		}))
		cluster.Must(t, n.Node.Start(t.Context()))
	}
	c.Node("a").MustPromote()
	active, ctx := c.Node("a").Redis().WithTimeout(2*time.Minute), t.Context()
	for from := 0; from < jobs; from += 1000 {
		cluster.Must(t, active.Eval(ctx, `for i = ARGV[1] + 1, ARGV[1] + 1000 do
			redis.call('ZADD', 'due', i, i .. string.rep('j', 1495))
			redis.call('SET', i, string.rep('v', 4000))
		end return 1`, nil, from).Err())
	}
	fillCache := fmt.Sprintf("for i = 1, %d do redis.call('GET', i) end return 1", jobs)
	cluster.Must(t, active.Eval(ctx, fillCache, nil).Err())
	standby := redis.NewClient(&redis.Options{Addr: c.Node("b").Socket, ReadTimeout: 2 * time.Minute})
	defer standby.Close()
	moved, err := standby.Eval(ctx, `
		local due = redis.call('ZRANGEBYSCORE', 'due', '-inf', '+inf')
		redis.call('ZREMRANGEBYRANK', 'due', 0, #due - 1)
		for _, job in ipairs(due) do
			redis.call('RPUSH', 'queue', job)
			redis.call('RPUSH', 'notify', 1)
		end
		return due`, nil).StringSlice()
	if queued := active.LLen(ctx, "queue").Val(); err != nil || len(moved) != jobs || queued != jobs {
		t.Errorf("%d jobs were returned and %d queued: %v", len(moved), queued, err)
	}
}
