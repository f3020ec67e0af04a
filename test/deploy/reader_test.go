//go:build e2e

package deploy

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
)

// reader reads the last acknowledged key of a [writer] until the test ends, and counts the answers.
// An error is no answer.
type reader struct {
	client       redis.UniversalClient
	fresh, stale atomic.Int64
}

func startReader(t *testing.T, client redis.UniversalClient, w *writer, interval time.Duration) *reader {
	r := &reader{client: client}
	var running sync.WaitGroup
	running.Go(func() {
		for tick := time.Tick(interval); t.Context().Err() == nil; <-tick {
			if acked := w.Progress().Acked; len(acked) > 0 {
				r.check(t.Context(), acked[len(acked)-1])
			}
		}
	})
	t.Cleanup(func() {
		running.Wait()
		_ = client.Close()
	})
	return r
}

func (r *reader) check(ctx context.Context, key string) {
	switch value, err := r.client.Get(ctx, key).Result(); {
	case value == key:
		r.fresh.Add(1)
	case err == nil || errors.Is(err, redis.Nil):
		r.stale.Add(1)
	}
}

// verify waits for one more answer, and fails if any has been stale.
func (r *reader) verify(t *testing.T, node string) {
	t.Helper()
	before := r.fresh.Load()
	until(t, func() error {
		if stale := r.stale.Load(); stale > 0 {
			t.Fatalf("%s has served %d stale reads", node, stale)
		}
		if r.fresh.Load() == before {
			return errors.New(node + " serves no reads")
		}
		return nil
	})
	t.Logf("%s has served %d reads, none stale", node, r.fresh.Load())
}
