package main

import (
	"context"
	"time"

	"github.com/redis/rueidis"
)

// cachedCounter increments with rueidis, through Sentinel. Its arguments are the group, the key and
// the Sentinel addresses. It reports each value once the client-side cache returns it too.
func cachedCounter(addrs []string) (func(tell func(int64)) error, error) {
	options := rueidis.ClientOption{Sentinel: rueidis.SentinelOption{MasterSet: addrs[0]}, InitAddress: addrs[2:]}
	return newCachedCounter(options, addrs[1])
}

// cachedSocketCounter is like cachedCounter. Its arguments are a socket and the key.
func cachedSocketCounter(args []string) (func(tell func(int64)) error, error) {
	return newCachedCounter(rueidis.MustParseURL("unix://"+args[0]), args[1])
}

func newCachedCounter(options rueidis.ClientOption, key string) (func(tell func(int64)) error, error) {
	client, err := rueidis.NewClient(options)
	if err != nil {
		return nil, err
	}
	ctx := context.Background()
	return func(tell func(int64)) error {
		n, err := client.Do(ctx, client.B().Incr().Key(key).Build()).AsInt64()
		// Wait for the server's invalidation.
		for kept := int64(0); err == nil && kept < n; time.Sleep(time.Millisecond) {
			kept, err = client.DoCache(ctx, client.B().Get().Key(key).Cache(), time.Hour).AsInt64()
		}
		if err == nil {
			tell(n)
		}
		return err
	}, nil
}
