//go:build e2e

package e2e

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"repld/test/support/cluster"
)

// TestQueueOverFailovers has workers block for jobs on a forwarding node while the active is
// alternately killed and switched over. The workers must keep waiting, and each acked job must run
// once.
//
// Faults: P1 (the active dies while workers wait for jobs)
func TestQueueOverFailovers(t *testing.T) {
	t.Parallel()
	c := cluster.Processes(t, cluster.Spec{Nodes: cluster.Hot("a", "b", "c"), K: 1, Automatic: true, Forward: true, Failover: "  backoff: 0s\n"})
	home := c.Node("c")
	active, s := c.WaitActive(0, 30*time.Second)
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	client := redis.NewClient(&redis.Options{Network: "unix", Addr: home.Socket, MaxRetries: -1, ReadTimeout: time.Minute, PoolSize: 40, ContextTimeoutEnabled: true, DisableIdentity: true})
	defer client.Close() // already closed if the test passes

	var mu sync.Mutex
	acked, done, failed := map[string]bool{}, map[string]int{}, 0
	var all, producers sync.WaitGroup
	for range 8 {
		all.Go(func() {
			for ctx.Err() == nil {
				job, err := client.BLPop(ctx, 0, "jobs").Result()
				mu.Lock()
				if err == nil {
					done[job[1]]++
				} else if ctx.Err() == nil {
					failed++
					t.Logf("worker: %v", err)
				}
				mu.Unlock()
			}
		})
	}
	pushing, enough := context.WithCancel(ctx)
	for p := range 4 {
		producers.Go(func() {
			for i := 0; pushing.Err() == nil; i++ {
				job := fmt.Sprint(p, "-", i)
				err := client.RPush(ctx, "jobs", job).Err()
				mu.Lock()
				if err == nil {
					acked[job] = true
				} else if !strings.HasPrefix(err.Error(), "UNKNOWN") {
					t.Logf("producer: %v", err)
				}
				mu.Unlock()
			}
		})
	}
	progress := func() {
		t.Helper()
		mu.Lock()
		from := len(done)
		mu.Unlock()
		cluster.Until(t, time.Minute, func() error {
			mu.Lock()
			defer mu.Unlock()
			if len(done) < from+300 {
				return fmt.Errorf("%d jobs done of %d", len(done), len(acked))
			}
			return nil
		})
	}
	progress()
	for range rounds(t, 6) {
		for _, n := range c.Others(active.Name) {
			n.WaitCaughtUp(active, time.Minute)
		}
		if active == home { // its own clients would lose their connections
			active.MustSwitchover("")
			active, s = c.WaitActive(s.Epoch, time.Minute)
		} else {
			was := active
			was.Kill()
			active, s = c.WaitActive(s.Epoch, time.Minute, was.Name)
			was.Start()
		}
		progress()
	}
	enough()
	producers.Wait()
	cluster.Until(t, time.Minute, func() error {
		mu.Lock()
		defer mu.Unlock()
		for job := range acked {
			if done[job] == 0 {
				return fmt.Errorf("job %s was acknowledged and not done; %d were", job, len(done))
			}
		}
		return nil
	})
	stop()
	_ = client.Close() // unblocks the remaining workers
	all.Wait()
	for job, times := range done {
		if times != 1 {
			t.Errorf("job %s was done %d times", job, times)
		}
	}
	if failed > 0 {
		t.Errorf("%d waits ended with an error", failed)
	}
	t.Logf("%d jobs acknowledged, %d done", len(acked), len(done))
}
