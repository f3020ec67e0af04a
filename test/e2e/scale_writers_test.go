//go:build e2e

package e2e

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"repld/test/support/cluster"
	"repld/test/support/sharded"
)

// shardWriters are cluster clients that write new keys. Each uses the slots of one group, so that
// its pauses are those of that group.
type shardWriters struct {
	t    testing.TB
	all  []*shardWriter
	stop func()
}

type shardWriter struct {
	group  *sharded.Group
	client *redis.ClusterClient
	pauses sharded.PauseMeter
	writes atomic.Int64

	// Other goroutines read these only after stop.
	acked  []string
	failed int
}

func startShardWriters(t testing.TB, c *sharded.Cluster, n int) *shardWriters {
	var running sync.WaitGroup
	ctx, cancel := context.WithCancel(t.Context())
	ws := &shardWriters{t: t, stop: func() { cancel(); running.Wait() }}
	for id := range n {
		w := &shardWriter{group: c.Groups[id%len(c.Groups)], client: c.Client("app")}
		ws.all = append(ws.all, w)
		running.Go(func() { w.run(ctx, id) })
	}
	t.Cleanup(ws.stop)
	return ws
}

// run writes at a limited rate, because on a saturated machine the pauses show only the scheduler.
func (w *shardWriter) run(ctx context.Context, id int) {
	tick := time.NewTicker(10 * time.Millisecond)
	defer tick.Stop()
	for n := 0; ctx.Err() == nil; n++ {
		key := w.group.Key(fmt.Sprintf("writer%d:%d", id, n))
		if err := w.client.Set(ctx, key, key, 0).Err(); err == nil {
			w.acked = append(w.acked, key)
			w.pauses.Success()
			w.writes.Add(1)
		} else if ctx.Err() == nil {
			w.failed++
		}
		<-tick.C
	}
}

// pauseDuring returns the longest pause of any writer of a group during an action.
func (ws *shardWriters) pauseDuring(g *sharded.Group, action func()) time.Duration {
	ws.t.Helper()
	ws.takePause(g)
	action()
	return ws.takePause(g)
}

// takePause waits until all writers make progress, and returns a group's longest pause since the
// previous call.
func (ws *shardWriters) takePause(g *sharded.Group) (longest time.Duration) {
	ws.t.Helper()
	for _, w := range ws.all {
		want := w.writes.Load() + 2 // one reply may be on its way already
		cluster.Until(ws.t, sharded.Limit, func() error {
			if w.writes.Load() < want {
				return fmt.Errorf("a writer of group %s makes no progress", w.group.Name)
			}
			return nil
		})
		if pause := w.pauses.Take(); w.group == g {
			longest = max(longest, pause)
		}
	}
	return longest
}

// verify stops the writers, and fails the test if an acknowledged write is missing (R1).
func (ws *shardWriters) verify() (acked, failed, lost int) {
	ws.t.Helper()
	ws.stop()
	for _, w := range ws.all {
		acked, failed = acked+len(w.acked), failed+w.failed
		for keys := range slices.Chunk(w.acked, 500) {
			lost += ws.countMissing(w.client, keys)
		}
	}
	if lost > 0 {
		ws.t.Errorf("%d of %d acknowledged writes are lost", lost, acked)
	}
	return acked, failed, lost
}

func (ws *shardWriters) countMissing(client *redis.ClusterClient, keys []string) (missing int) {
	pipe, replies := client.Pipeline(), map[string]*redis.StringCmd{}
	for _, key := range keys {
		replies[key] = pipe.Get(ws.t.Context(), key)
	}
	if _, err := pipe.Exec(ws.t.Context()); err != nil && !errors.Is(err, redis.Nil) {
		ws.t.Fatal(err)
	}
	for key, reply := range replies {
		if reply.Val() != key {
			missing++
		}
	}
	return missing
}
