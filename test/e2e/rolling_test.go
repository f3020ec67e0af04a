//go:build e2e

package e2e

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"repld/test/support/cluster"
)

// TestRollingRestarts restarts the nodes one at a time while clients send 500 writes per second
// through a node that stays up. The clients must see no error, and each write must execute once.
func TestRollingRestarts(t *testing.T) {
	c := cluster.Processes(t, cluster.Spec{Nodes: cluster.Hot("a", "b", "c"), K: 1, Automatic: true, Forward: true, Token: "{store: raft}", Failover: "  startup: 1s\n  backoff: 0s"})
	nodes := c.Nodes()
	waitFailoverReady(t, nodes[0].AdminSocket())
	var acked atomic.Int64
	began := time.Now()
	for i := range rounds(t, 1) * len(nodes) {
		node, home := nodes[i%len(nodes)], nodes[(i+1)%len(nodes)]
		client := redis.NewClient(&redis.Options{Network: "unix", Addr: home.Socket, MaxRetries: -1, ReadTimeout: waitLong})
		ctx, stop := context.WithCancel(t.Context())
		var services sync.WaitGroup
		t.Cleanup(services.Wait)
		for range 10 {
			services.Go(func() {
				for tick := time.Tick(20 * time.Millisecond); ctx.Err() == nil; <-tick {
					if err := client.Incr(context.Background(), "n").Err(); err != nil {
						t.Errorf("at %s while %s restarts: %v", home.Name, node.Name, err)
						return
					}
					acked.Add(1)
				}
			})
		}
		waitFailoverReady(t, home.AdminSocket())
		node.Stop()
		node.Start()
		waitFailoverReady(t, home.AdminSocket())
		stop()
		services.Wait()
		if n, err := client.Get(t.Context(), "n").Int64(); n != acked.Load() {
			t.Fatalf("counted %d, %v; %d were acknowledged", n, err, acked.Load())
		}
		_ = client.Close()
	}
	_, last := c.WaitActive(1, waitLong)
	t.Logf("%d rolling restarts, %d epochs, %d writes in %v", rounds(t, 1), last.Epoch, acked.Load(), time.Since(began).Round(time.Second))
}
