package cluster

import (
	"context"
	"errors"
	"fmt"
	"net"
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
	t       testing.TB
	c       *Cluster
	target  atomic.Pointer[Node]
	moved   sync.Cond // signaled by Move and Stop
	movedMu sync.Mutex
	stopped atomic.Bool
	all     []*Writer
	wg      sync.WaitGroup

	refused, unknown atomic.Int64

	acks struct {
		sync.Mutex
		count     int
		latencies []time.Duration // since the last call of Percentile
		first     time.Time       // of the present target; zero before it has acked a write
		lastSent  time.Time       // when the newest acked write was sent
	}
}

// StartWriters starts n writers on node target.
func StartWriters(t testing.TB, c *Cluster, n int, target *Node) *Writers {
	w := &Writers{t: t, c: c}
	w.moved.L = &w.movedMu
	w.target.Store(target)
	for range n {
		one := NewWriter()
		w.all = append(w.all, one)
		w.wg.Go(func() { w.run(one) })
	}
	return w
}

// Move sends each writer to another node, once its present write has ended.
func (w *Writers) Move(to *Node) {
	w.movedMu.Lock()
	w.acks.Lock()
	w.target.Store(to)
	w.acks.first = time.Time{}
	w.acks.Unlock()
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
	w.acks.Lock()
	defer w.acks.Unlock()
	return w.acks.count
}

// FirstAck returns when the present target first acked a write, or the zero time.
func (w *Writers) FirstAck() time.Time {
	w.acks.Lock()
	defer w.acks.Unlock()
	return w.acks.first
}

// AckedAnySentAfter reports whether a write that was sent after the given time has been acked.
func (w *Writers) AckedAnySentAfter(at time.Time) bool {
	w.acks.Lock()
	defer w.acks.Unlock()
	return w.acks.lastSent.After(at)
}

// Failures returns how many writes were refused so far, and how many had an unknown outcome.
func (w *Writers) Failures() (refused, unknown int) {
	return int(w.refused.Load()), int(w.unknown.Load())
}

// Percentile returns the p-th percentile latency of the writes acked since the previous call.
func (w *Writers) Percentile(p int) time.Duration {
	w.acks.Lock()
	all := append(w.acks.latencies, 0)
	w.acks.latencies = nil
	w.acks.Unlock()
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

func (w *Writers) run(x *Writer) {
	for !w.stopped.Load() {
		node := w.target.Load()
		client := redis.NewClient(&redis.Options{
			Network: "unix", Addr: node.Socket, PoolSize: 1, DisableIdentity: true,
			MaxRetries: -1, DialerRetries: 1, ReadTimeout: 20 * time.Second,
		})
		w.writeTo(x, node, client)
		_ = client.Close()
		w.await(node)
	}
}

// writeTo writes to node until a write fails, the target changes or the writers stop.
func (w *Writers) writeTo(x *Writer, node *Node, client *redis.Client) {
	for !w.stopped.Load() && w.target.Load() == node {
		sent := time.Now()
		err := x.Write(context.Background(), client)
		switch failed, _ := errors.AsType[*net.OpError](err); {
		case err == nil:
			w.recordAck(node, sent)
		case Refused(err), failed != nil && failed.Op == "dial":
			w.refused.Add(1)
			return
		default:
			w.unknown.Add(1) // broken connection or -UNKNOWN: the write may have executed
			return
		}
	}
}

func (w *Writers) recordAck(by *Node, sent time.Time) {
	now := time.Now()
	w.acks.Lock()
	defer w.acks.Unlock()
	w.acks.count++
	w.acks.latencies = append(w.acks.latencies, now.Sub(sent))
	if w.acks.first.IsZero() && by == w.target.Load() {
		w.acks.first = now
	}
	if sent.After(w.acks.lastSent) {
		w.acks.lastSent = sent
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

// Missing reads every acked write on node, and returns the keys that are absent or have another
// value.
func (w *Writers) Missing(node *Node) (missing []string) {
	w.t.Helper()
	read := func(keys []string) (values []any) {
		// Reads are refused while a lease has lapsed.
		Until(w.t, time.Minute, func() (err error) {
			if values, err = node.Redis().MGet(context.Background(), keys...).Result(); err != nil && !Refused(err) {
				w.t.Fatalf("read back from %s: %v", node.Name, err)
			}
			return err
		})
		return values
	}
	for _, x := range w.all {
		missing = append(missing, x.Progress().Missing(read)...)
	}
	return missing
}

// Check fails the test if any acked write is missing on node (R1). It may be called once the
// writers are stopped.
func (w *Writers) Check(node *Node) {
	w.t.Helper()
	if lost := w.Missing(node); len(lost) > 0 {
		w.t.Fatalf("%d acked writes are lost on %s, such as %v (R1)", len(lost), node.Name, lost[:min(len(lost), 5)])
	}
	w.t.Logf("%d writes acked, %d of unknown outcome, 0 lost", w.Acked(), w.unknown.Load())
}
