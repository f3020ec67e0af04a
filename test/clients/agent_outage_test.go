//go:build e2e

package clients

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"repld/test/support/cluster"
	"repld/test/support/cluster/harness"
)

// loseNetwork takes the network from the machine of an agent, once for each duration. Meanwhile, an
// idle worker of Celery gets a job from a node's socket. It must run that once the network is back.
func loseNetwork(t *testing.T, c *cluster.Cluster, celery queueLibrary, agent *harness.Agent, durations []time.Duration) {
	setCredentials(t, c.User("app"))
	q := newJobQueue()
	producer, stopProducer := startProgram(t, c.Dir, "outage-producer",
		append(slices.Clip(celery.producer), c.Node("a").Socket), q.read)
	defer stopProducer()
	_, stopWorker := startProgram(t, c.Dir, "outage-worker", append(slices.Clip(celery.worker), agent.Socket), q.read)
	defer stopWorker()
	added := 0
	add := func() {
		added++
		_, err := fmt.Fprintln(producer, added, 0)
		cluster.Must(t, err)
	}
	awaitJobs := func(when string) {
		cluster.Until(t, 2*limit, func() error {
			if done := q.count(); done < added {
				return fmt.Errorf("%s: %d of %d jobs are done", when, done, added)
			}
			return nil
		})
	}
	for _, d := range durations {
		add()
		awaitJobs("before the outage")
		time.Sleep(300 * time.Millisecond) // until the worker waits again
		cluster.Must(t, c.ClientMachine().Isolate())
		add()
		time.Sleep(d)
		cluster.Must(t, c.ClientMachine().Reconnect())
		awaitJobs(fmt.Sprint("after ", d, " without a network"))
	}
	cluster.Must(t, q.checkExact())
}

// routeCopy is a program's copy of one key, as Traefik has of its routes. It reads the key again
// at each keyspace event, and when it has subscribed again after a disconnect.
type routeCopy struct {
	value   atomic.Int64
	rereads atomic.Int64 // after a subscription
}

func followRoute(t *testing.T, client *redis.Client) *routeCopy {
	cluster.Must(t, client.ConfigSet(t.Context(), "notify-keyspace-events", "K$").Err())
	subscriber := client.Subscribe(t.Context(), "__keyspace@0__:route")
	t.Cleanup(func() { _ = subscriber.Close() })
	r := &routeCopy{}
	go func() {
		for t.Context().Err() == nil {
			event, err := subscriber.Receive(t.Context())
			if _, subscribed := event.(*redis.Subscription); subscribed {
				r.rereads.Add(1)
			}
			if err == nil {
				r.read(t.Context(), client)
			}
		}
	}()
	return r
}

func (r *routeCopy) read(ctx context.Context, client *redis.Client) {
	for ctx.Err() == nil {
		if text, err := client.Get(ctx, "route").Result(); err == nil || err == redis.Nil {
			n, _ := strconv.ParseInt(text, 10, 64)
			r.value.Store(n)
			return
		}
	}
}

// changeDuring changes the key while fault begins, and never afterwards, because a later event
// would hide a lost one. The copy must then become current.
func (r *routeCopy) changeDuring(t *testing.T, client *redis.Client, fault func()) {
	var begun atomic.Bool
	last := make(chan error)
	var want int64
	go func() {
		var err error
		for first := true; err == nil && (first || !begun.Load()); first = false {
			want, err = client.Incr(t.Context(), "route").Result()
		}
		last <- err
	}()
	fault()
	begun.Store(true)
	cluster.Must(t, <-last)
	cluster.Until(t, limit, func() error {
		if got := r.value.Load(); got != want {
			return fmt.Errorf("the subscriber of keyspace events keeps %d, and the key has %d", got, want)
		}
		return nil
	})
}
