// Package stall ends a job when it stops making progress, instead of after a fixed time (R35).
package stall

import (
	"context"
	"sync"
	"time"

	"repld/internal/base/sleep"
)

// polls is how often progress is measured within the limit. A pause of the process counts as one.
const polls = 16

// Watch returns a context that ends with cause once the job has made no progress for limit.
//
// done returns how much of the job is done, in any unit, or 0 if that is unknown. Only a new
// maximum is progress, so a job that keeps starting over ends too. done runs on another goroutine,
// until stop returns. It must return when its context ends.
func Watch(
	ctx context.Context, limit time.Duration, cause error, done func(context.Context) int64,
) (_ context.Context, stop func()) {
	ctx, cancel := context.WithCancelCause(ctx)
	var watcher sync.WaitGroup
	watcher.Go(func() {
		defer cancel(cause)
		var most int64
		next := time.Now().Add(limit / polls)
		for idle := 0; idle < polls && sleep.For(ctx, time.Until(next)) == nil; {
			next = time.Now().Add(limit / polls)
			poll, endPoll := context.WithDeadline(ctx, next)
			now := done(poll)
			endPoll()
			idle++
			if now > most {
				most = now
				idle = 0
			}
		}
	})
	return ctx, func() {
		cancel(nil)
		watcher.Wait()
	}
}

// Call returns the result of fn, or the cause of ctx as soon as that ends. fn may then still run,
// because a call to a file system that hangs cannot be canceled.
func Call[T any](ctx context.Context, fn func() (T, error)) (none T, _ error) {
	var result T
	done := make(chan error, 1)
	go func() {
		var err error
		result, err = fn()
		done <- err
	}()
	select {
	case err := <-done:
		if err == nil || ctx.Err() == nil {
			return result, err
		}
	case <-ctx.Done():
	}
	return none, context.Cause(ctx)
}
