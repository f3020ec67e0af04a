//go:build e2e

package e2e

import (
	"context"
	"fmt"
	"sync"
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
	*cluster.Writer
	group  *sharded.Group
	client *redis.ClusterClient
}

// shardWriteInterval limits the rate, because on a saturated machine the pauses show only the
// scheduler.
const shardWriteInterval = 10 * time.Millisecond

func startShardWriters(t testing.TB, c *sharded.Cluster, n int) *shardWriters {
	var running sync.WaitGroup
	ctx, cancel := context.WithCancel(t.Context())
	ws := &shardWriters{t: t, stop: func() { cancel(); running.Wait() }}
	for id := range n {
		w := &shardWriter{Writer: cluster.NewWriter(), group: c.Groups[id%len(c.Groups)], client: c.Client("app")}
		w.Key = w.group.Key
		ws.all = append(ws.all, w)
		running.Go(func() { w.Run(ctx, w.client, shardWriteInterval) })
	}
	t.Cleanup(ws.stop)
	return ws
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
		want := len(w.Progress().Acked) + 2 // one reply may be on its way already
		cluster.Until(ws.t, sharded.Limit, func() error {
			if len(w.Progress().Acked) < want {
				return fmt.Errorf("a writer of group %s makes no progress", w.group.Name)
			}
			return nil
		})
		if pause := w.Pauses.Take(); w.group == g {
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
		progress := w.Progress()
		acked += len(progress.Acked)
		failed += progress.Failed
		lost += len(progress.Missing(func(keys []string) []any {
			values, err := cluster.GetEach(ws.t.Context(), w.client, keys)
			cluster.Must(ws.t, err)
			return values
		}))
	}
	if lost > 0 {
		ws.t.Errorf("%d of %d acknowledged writes are lost", lost, acked)
	}
	return acked, failed, lost
}
