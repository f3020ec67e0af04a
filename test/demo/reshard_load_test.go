//go:build e2e

package demo

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"repld/test/support/cluster"
	"repld/test/support/cluster/harness"
	"repld/test/support/sharded"
)

const (
	storedKeys = 200_000
	keysAtOnce = 1000 // in a pipeline
	queueCount = 8
	// writeInterval limits each writer, because on a saturated machine the pauses show only the
	// scheduler.
	writeInterval = 10 * time.Millisecond
	writesPerJob  = 5
)

// reshardLoad is the clients of the reshard demonstration. They know only the old cluster's
// addresses. Each writer appends to a list of its own, in which a repeated write shows as a
// duplicate, and queues jobs, which workers take with BLPOP.
type reshardLoad struct {
	t           *testing.T
	writers     []*listWriter
	stopWriters func()
	queueing    sync.RWMutex // read-locked while a job is being queued
	failed      atomic.Int64 // writes that returned an error

	mu struct {
		sync.Mutex
		queued []string       // the jobs that were acknowledged
		taken  map[string]int // how often a worker has received each job
	}
}

type listWriter struct {
	list   string
	client *redis.ClusterClient
	pauses cluster.PauseMeter
	writes atomic.Int64

	acked []string // other goroutines read it only after stopWriters
}

// loadResult counts the operations of a [reshardLoad].
type loadResult struct{ acked, jobs, lost, duplicates int }

func startReshardLoad(t *testing.T, c *sharded.Cluster) *reshardLoad {
	l := &reshardLoad{t: t}
	l.mu.taken = map[string]int{}
	forStoredKeys(t, c, func(p redis.Pipeliner, key string) { p.Set(t.Context(), key, storedValue(key), 0) })

	var writers, workers sync.WaitGroup
	t.Cleanup(func() { writers.Wait(); workers.Wait() }) // the test's context has ended by then
	writing, cancel := context.WithCancel(t.Context())
	l.stopWriters = func() { cancel(); writers.Wait() }
	for i := range writerCount {
		w := &listWriter{list: fmt.Sprint("list:", i), client: c.Client("app")}
		l.writers = append(l.writers, w)
		writers.Go(func() { l.write(writing, w, queueName(i)) })
	}
	for i := range queueCount {
		client := c.Client("app")
		workers.Go(func() { l.work(client, queueName(i)) })
	}
	l.takePause()
	return l
}

func queueName(i int) string        { return fmt.Sprint("queue:", i%queueCount) }
func storedValue(key string) string { return strings.Repeat(key, 5) }

// forStoredKeys sends one command for each stored key, and returns the replies in that order.
func forStoredKeys(t *testing.T, c *sharded.Cluster, send func(p redis.Pipeliner, key string)) (replies []redis.Cmder) {
	t.Helper()
	pipe := c.Client("app").Pipeline()
	for first := 0; first < storedKeys; first += keysAtOnce {
		for i := range keysAtOnce {
			send(pipe, fmt.Sprint("key:", first+i))
		}
		part, err := pipe.Exec(t.Context())
		if !errors.Is(err, redis.Nil) {
			cluster.Must(t, err)
		}
		replies = append(replies, part...)
	}
	return replies
}

// write runs until writing ends, but does not abandon a command.
func (l *reshardLoad) write(writing context.Context, w *listWriter, queue string) {
	tick := time.Tick(writeInterval)
	for n := 0; writing.Err() == nil; n++ {
		entry := fmt.Sprintf("%s/%d", w.list, n)
		if err := w.client.RPush(l.t.Context(), w.list, entry).Err(); err != nil {
			l.failed.Add(1)
		} else {
			w.acked = append(w.acked, entry)
			w.pauses.Success()
			w.writes.Add(1)
		}
		if n%writesPerJob == 0 && l.queueJob(w.client, queue, entry) != nil {
			l.failed.Add(1)
		}
		<-tick
	}
}

// queueJob does nothing during [reshardLoad.withoutJobs].
func (l *reshardLoad) queueJob(client *redis.ClusterClient, queue, job string) error {
	if !l.queueing.TryRLock() {
		return nil
	}
	defer l.queueing.RUnlock()
	if err := client.RPush(l.t.Context(), queue, job).Err(); err != nil {
		return err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.mu.queued = append(l.mu.queued, job)
	return nil
}

func (l *reshardLoad) work(client *redis.ClusterClient, queue string) {
	for l.t.Context().Err() == nil {
		popped, err := client.BLPop(l.t.Context(), 5*time.Second, queue).Result()
		if err != nil {
			time.Sleep(writeInterval) // a pause before the retry
			continue
		}
		l.mu.Lock()
		l.mu.taken[popped[1]]++
		l.mu.Unlock()
	}
}

// withoutJobs runs action while the workers wait on empty queues. A killed active may have
// committed a pop without sending the reply, and BLPOP, unlike BLMOVE, then loses the job in any
// server.
func (l *reshardLoad) withoutJobs(action func()) {
	l.t.Helper()
	l.queueing.Lock()
	defer l.queueing.Unlock()
	cluster.Must(l.t, l.awaitJobs())
	action()
}

// awaitJobs waits until the workers have received every acknowledged job.
func (l *reshardLoad) awaitJobs() error {
	return harness.Until(l.t.Context(), waitLimit, func() error {
		if r := l.countJobs(); r.lost > 0 {
			return fmt.Errorf("no worker has received %d of the %d jobs", r.lost, r.jobs)
		}
		return nil
	})
}

func (l *reshardLoad) countJobs() (r loadResult) {
	l.mu.Lock()
	defer l.mu.Unlock()
	r.jobs = len(l.mu.queued)
	r.compare(l.mu.queued, l.mu.taken)
	return r
}

// compare counts the acknowledged entries that were not found, and all repetitions.
func (r *loadResult) compare(acked []string, found map[string]int) {
	for _, entry := range acked {
		if found[entry] == 0 {
			r.lost++
		}
	}
	for _, times := range found {
		r.duplicates += times - 1
	}
}

// takePause waits until all writers make progress, and returns their longest pause since the
// previous call.
func (l *reshardLoad) takePause() (longest time.Duration) {
	l.t.Helper()
	for _, w := range l.writers {
		want := w.writes.Load() + 2 // one reply may be on its way already
		cluster.Until(l.t, sharded.Limit, func() error {
			if w.writes.Load() < want {
				return fmt.Errorf("the writer of %s makes no progress", w.list)
			}
			return nil
		})
		longest = max(longest, w.pauses.Take())
	}
	return longest
}

// verify stops the writers, and looks for the stored keys and every acknowledged write in c.
func (l *reshardLoad) verify(c *sharded.Cluster) loadResult {
	l.t.Helper()
	l.stopWriters()
	_ = l.awaitJobs() // those that are still missing count as lost
	r, client := l.countJobs(), c.Client("app")
	for _, w := range l.writers {
		entries, err := client.LRange(l.t.Context(), w.list, 0, -1).Result()
		cluster.Must(l.t, err)
		found := map[string]int{}
		for _, entry := range entries {
			found[entry]++
		}
		r.acked += len(w.acked)
		r.compare(w.acked, found)
	}
	for _, reply := range forStoredKeys(l.t, c, func(p redis.Pipeliner, key string) { p.Get(l.t.Context(), key) }) {
		if reply.(*redis.StringCmd).Val() != storedValue(reply.Args()[1].(string)) {
			r.lost++
		}
	}
	return r
}
