package main

import (
	"context"
	"errors"

	"github.com/go-redsync/redsync/v4"
	"github.com/go-redsync/redsync/v4/redis/goredis/v9"
	"github.com/redis/go-redis/v9"
)

// lockedCounter increments with a GET and a SET under a redsync lock, through the socket of one
// node. Without the lock, two workers would report the same number.
func lockedCounter(addrs []string) (func(tell func(int64)) error, error) {
	client := redis.NewClient(&redis.Options{Network: "unix", Addr: addrs[0]})
	locks := redsync.New(goredis.NewPool(client))
	return func(tell func(int64)) (err error) {
		ctx, lock := context.Background(), locks.NewMutex("lock")
		if err := lock.Lock(); err != nil {
			return err
		}
		defer func() {
			_, e := lock.Unlock()
			err = errors.Join(err, e)
		}()
		n, err := client.Get(ctx, "locked").Int64()
		if err != nil && !errors.Is(err, redis.Nil) {
			return err
		}
		if err := client.Set(ctx, "locked", n+1, 0).Err(); err != nil {
			return err
		}
		tell(n + 1)
		return nil
	}, nil
}
