package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
)

// Writers is a set of concurrent clients that each write their own keys as fast as possible and
// record which writes were acked. Move redirects them to another node.
type Writers struct {
	t         testing.TB
	c         *Cluster
	target    atomic.Pointer[Node]
	moved     sync.Cond // signaled by Move and Stop
	movedMu   sync.Mutex
	latencyMu sync.Mutex
	stopped   atomic.Bool
	all       []*writer
	wg        sync.WaitGroup
}

type writer struct {
	id        int
	acked     []int // sequence numbers, rising
	next      int
	unknown   int
	refused   int
	latencies []time.Duration // since the last Percentile call; guarded by Writers.latencyMu
	ackCount  atomic.Int64    // total number of acked writes
}

// StartWriters starts n writers on node target.
func StartWriters(t testing.TB, c *Cluster, n int, target *Node) *Writers {
	w := &Writers{t: t, c: c}
	w.moved.L = &w.movedMu
	w.target.Store(target)
	for i := range n {
		one := &writer{id: i}
		w.all = append(w.all, one)
		w.wg.Go(func() { w.run(one) })
	}
	return w
}

// Move sends the writers to another node.
func (w *Writers) Move(to *Node) {
	w.movedMu.Lock()
	w.target.Store(to)
	w.movedMu.Unlock()
	w.moved.Broadcast()
}

// Stop ends the writers after their present command and returns how many writes were acked.
func (w *Writers) Stop() int {
	w.stopped.Store(true)
	w.movedMu.Lock()
	w.moved.Broadcast()
	w.movedMu.Unlock()
	w.wg.Wait()
	return w.Acked()
}

// Acked is how many writes were acked so far.
func (w *Writers) Acked() int {
	n := 0
	for _, x := range w.all {
		n += int(x.ackCount.Load())
	}
	return n
}

// Failures returns how many writes were refused and how many had an unknown outcome. Call it only
// after Stop.
func (w *Writers) Failures() (refused, unknown int) {
	for _, x := range w.all {
		refused, unknown = refused+x.refused, unknown+x.unknown
	}
	return refused, unknown
}

// Percentile returns the p-th percentile latency of the writes acked since the previous call.
func (w *Writers) Percentile(p int) time.Duration {
	all := []time.Duration{0}
	w.latencyMu.Lock()
	for _, x := range w.all {
		all, x.latencies = append(all, x.latencies...), nil
	}
	w.latencyMu.Unlock()
	slices.Sort(all)
	return all[(len(all)-1)*p/100]
}

// WaitAcked waits until the given number of additional writes has been acked.
func (w *Writers) WaitAcked(more int, limit time.Duration) {
	w.t.Helper()
	from := w.Acked()
	Until(w.t, limit, func() error {
		if got := w.Acked() - from; got < more {
			return fmt.Errorf("%d writes acked, want %d", got, more)
		}
		return nil
	})
}

func (w *Writers) run(x *writer) {
	for !w.stopped.Load() {
		node := w.target.Load()
		client := redis.NewClient(&redis.Options{Network: "unix", Addr: node.Socket, MaxRetries: -1, PoolSize: 1, ReadTimeout: 20 * time.Second,
			DisableIdentity: true})
		w.writeTo(x, node, client)
		_ = client.Close()
		w.await(node)
	}
}

// writeTo writes to node until a write fails, the target changes or the writers stop.
func (w *Writers) writeTo(x *writer, node *Node, client *redis.Client) {
	for !w.stopped.Load() && w.target.Load() == node {
		n := x.next
		x.next++
		began := time.Now()
		err := client.Set(context.Background(), key(x.id, n), n, 0).Err()
		switch {
		case err == nil:
			x.acked = append(x.acked, n)
			x.ackCount.Add(1)
			w.latencyMu.Lock()
			x.latencies = append(x.latencies, time.Since(began))
			w.latencyMu.Unlock()
		case Refused(err):
			x.refused++
			return
		default:
			x.unknown++ // broken connection or -UNKNOWN: the write may have executed
			return
		}
	}
}

// await waits briefly, or until the target changes.
func (w *Writers) await(node *Node) {
	wake := time.AfterFunc(5*time.Millisecond, func() {
		w.movedMu.Lock()
		defer w.movedMu.Unlock()
		w.moved.Broadcast()
	})
	defer wake.Stop()
	w.movedMu.Lock()
	defer w.movedMu.Unlock()
	if !w.stopped.Load() && w.target.Load() == node {
		w.moved.Wait()
	}
}

// Refused reports whether err guarantees that nothing was written.
func Refused(err error) bool {
	var r redis.Error
	if !errors.As(err, &r) {
		return false
	}
	for _, code := range []string{"READONLY", "LOADING", "TRYAGAIN", "NOREPLICAS", "MASTERDOWN"} {
		if strings.HasPrefix(r.Error(), code) {
			return true
		}
	}
	return false
}

func key(writer, n int) string { return fmt.Sprintf("w:%d:%d", writer, n) }

// Check reads every acked write on node and fails the test for each one that is missing (R1). It
// may be called once the writers are stopped.
func (w *Writers) Check(node *Node) {
	w.t.Helper()
	lost, unknown := 0, 0
	for _, x := range w.all {
		unknown += x.unknown
		for at := 0; at < len(x.acked); at += 500 {
			batch := x.acked[at:min(at+500, len(x.acked))]
			keys := make([]string, len(batch))
			for i, n := range batch {
				keys[i] = key(x.id, n)
			}
			var values []any
			// Reads are refused while a lease has lapsed.
			Until(w.t, time.Minute, func() (err error) {
				if values, err = node.Redis().MGet(context.Background(), keys...).Result(); err != nil && !Refused(err) {
					w.t.Fatalf("read back from %s: %v", node.Name, err)
				}
				return err
			})
			for i, v := range values {
				if v != fmt.Sprint(batch[i]) {
					if lost++; lost <= 5 {
						w.t.Errorf("acked write %s is lost on %s: read %v", keys[i], node.Name, v)
					}
				}
			}
		}
	}
	if lost > 0 {
		w.t.Fatalf("%d acked writes lost (R1)", lost)
	}
	w.t.Logf("%d writes acked, %d of unknown outcome, 0 lost", w.Acked(), unknown)
}
