// Package crew keeps one goroutine at work for each of a set of things that changes.
package crew

import (
	"context"
	"slices"
	"sync"
)

// Keep runs work for each key that list names, until it is named no more or ctx ends, and returns when all have returned. The channel of list is closed when it would say something else.
func Keep[K comparable](ctx context.Context, list func() ([]K, <-chan struct{}), work func(context.Context, K)) {
	var all sync.WaitGroup
	defer all.Wait()
	working := map[K]context.CancelFunc{}
	for {
		keys, changed := list()
		for k, end := range working {
			if !slices.Contains(keys, k) {
				end()
				delete(working, k)
			}
		}
		for _, k := range keys {
			if working[k] == nil {
				own, end := context.WithCancel(ctx)
				working[k] = end
				all.Go(func() { work(own, k) })
			}
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return
		}
	}
}
