// Package workers manages sets of goroutines.
package workers

import (
	"context"
	"slices"
	"sync"
)

// RunPerKey starts work for each key that list returns, and cancels it when the key is removed or
// ctx is done. It returns after ctx is done and all workers have exited. The channel returned by
// list must be closed when the set changes.
func RunPerKey[K comparable](ctx context.Context, list func() ([]K, <-chan struct{}), work func(context.Context, K)) {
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
