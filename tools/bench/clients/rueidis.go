package main

import (
	"context"
	"time"

	"github.com/redis/rueidis"
)

// increments counts with rueidis, through Sentinel: group, key, host:port …; each number is told once the copy that the client keeps has it, too.
func increments(addrs []string) (func(tell func(int64)) error, error) {
	client, err := rueidis.NewClient(rueidis.ClientOption{Sentinel: rueidis.SentinelOption{MasterSet: addrs[0]}, InitAddress: addrs[2:]})
	if err != nil {
		return nil, err
	}
	ctx, key := context.Background(), addrs[1]
	return func(tell func(int64)) error {
		n, err := client.Do(ctx, client.B().Incr().Key(key).Build()).AsInt64()
		for kept := int64(0); err == nil && kept < n; time.Sleep(time.Millisecond) { // the server says that the copy is old
			kept, err = client.DoCache(ctx, client.B().Get().Key(key).Cache(), time.Hour).AsInt64()
		}
		if err == nil {
			tell(n)
		}
		return err
	}, nil
}
