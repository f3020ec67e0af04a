package main

import (
	"context"
	"fmt"
	"time"

	"github.com/go-redis/redis_rate/v10"
	"github.com/redis/go-redis/v9"
)

// rateLimitCounter counts the requests that redis_rate allows, through the socket of one node. The
// limit does not refill during the test.
func rateLimitCounter(addrs []string) (func(tell func(int64)) error, error) {
	const most = 1_000_000
	limiter := redis_rate.NewLimiter(redis.NewClient(&redis.Options{Network: "unix", Addr: addrs[0]}))
	return func(tell func(int64)) error {
		r, err := limiter.Allow(context.Background(), "visitor", redis_rate.Limit{Rate: most, Burst: most, Period: most * time.Hour})
		if err != nil {
			return err
		}
		if r.Allowed != 1 {
			return fmt.Errorf("%d allowed, %d remain", r.Allowed, r.Remaining)
		}
		tell(int64(most - r.Remaining))
		return nil
	}, nil
}
