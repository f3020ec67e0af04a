//go:build e2e

package clients

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"repld/test/support/cluster"
	"repld/test/support/cluster/harness"
	"repld/test/support/sharded"
	"repld/test/support/testenv"
)

// R37: BullMQ and a counter do not notice that other keys are deleted and restored.
func TestRestoreKeysBesideApplications(t *testing.T) {
	bullMQ := npm(t, "bullmq.cjs", "both")
	if bullMQ == nil {
		return // npm has reported it
	}
	t.Run("one group", func(t *testing.T) {
		c := cluster.Initialized(t, harness.Spec{Init: harness.Init{
			Archive: true, Settings: cluster.WithSuspect(cluster.LenientSuspect),
		}})
		home := c.Node("a")
		makeStandby(t, c, home)
		restoreKeysBeside(t, c, c.Connect(home.OverSocket(c.User("app"))), append(bullMQ, home.Socket))
	})
	t.Run("three shards", func(t *testing.T) {
		testenv.Long(t)
		c := sharded.Start(t, sharded.Spec{Shards: 3, Archive: true, Suspect: cluster.LenientSuspect})
		program := newClusterClients(t, c, c.Groups[0]).commandLine("BullMQ", bullMQ)
		restoreKeysBeside(t, c.Cluster, c.Client("app"), program)
	})
}

func restoreKeysBeside(t *testing.T, c *cluster.Cluster, client redis.Cmdable, program []string) {
	setCredentials(t, c.User("app"))
	q := newJobQueue()
	in, _ := startProgram(t, c.Dir, "BullMQ", program, q.read)
	q.begin(in)
	queues := jobQueues{"BullMQ": q}
	counting, stop := context.WithCancel(t.Context())
	defer stop()
	counted := make(chan error, 1)
	go func() { counted <- countExactly(counting, client) }()
	forEachUser := func(command string, args ...any) []redis.Cmder {
		queues.progress(t, "the last step", maxPendingJobs)
		pipeline := client.Pipeline()
		for i := range 2000 {
			pipeline.Do(t.Context(), append([]any{command, fmt.Sprint("user:", i)}, args...)...)
		}
		replies, err := pipeline.Exec(t.Context())
		cluster.Must(t, err)
		return replies
	}

	forEachUser("HSET", "name", "kept")
	forEachUser("DEL")
	queues.progress(t, "the mistake", maxPendingJobs)
	_, err := c.Node("a").Replctl(t.Context(), "restore", "--keys", "user:*", "--before", "DEL user:*", "--since", "1h")
	cluster.Must(t, err)
	for _, reply := range forEachUser("HGET", "name") {
		if reply.(*redis.Cmd).Val() != "kept" {
			t.Fatal(reply)
		}
	}
	stop()
	cluster.Must(t, <-counted)
	queues.drain(t)
	q.mu.Lock()
	defer q.mu.Unlock()
	for job := 1; job <= q.requested; job++ {
		if q.done[job] != 1 {
			t.Errorf("job %d has run %d times", job, q.done[job])
		}
	}
	if logged, err := os.ReadFile(filepath.Join(c.Dir, "BullMQ.txt")); len(logged)+len(q.failed) > 0 || err != nil {
		t.Errorf("BullMQ has seen errors: %s %v %v", logged, q.failed, err)
	}
}

// countExactly increments a counter until ctx ends or a reply is not the next number.
func countExactly(ctx context.Context, client redis.Cmdable) error {
	for want, tick := int64(1), time.Tick(time.Millisecond); ctx.Err() == nil; want++ {
		if reply := client.Incr(context.WithoutCancel(ctx), "orders"); reply.Val() != want {
			return fmt.Errorf("%v, want %d", reply, want)
		}
		<-tick
	}
	return nil
}
