package web

import (
	"context"
	"time"

	"repld/internal/base/chanmutex"
)

const defaultCacheTTL = time.Second

// cache limits how often the viewers of a page make the node query the cluster.
type cache[T any] struct {
	ttl   time.Duration
	query func(context.Context) T // called by one goroutine at a time

	mu struct {
		chanmutex.Mutex // held during a query, so that concurrent requests share its result
		value           T
		at              time.Time
	}
}

func newCache[T any](ttl time.Duration, query func(context.Context) T) *cache[T] {
	c := &cache[T]{ttl: ttl, query: query}
	c.mu.Mutex = chanmutex.New()
	return c
}

// get returns the last result, or queries again if that is stale.
func (c *cache[T]) get(ctx context.Context) T {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.mu.at.IsZero() || time.Since(c.mu.at) >= c.ttl {
		c.mu.value = c.query(context.WithoutCancel(ctx)) // other requests share this result
		c.mu.at = time.Now()
	}
	return c.mu.value
}
