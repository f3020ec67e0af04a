package main

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redis/rueidis"
)

// The cluster clients take a key and the seed addresses as arguments, and their credentials from
// the environment. After each increment they write one of 64 other keys, to use every shard.

const clusterPace = 5 * time.Millisecond

func spreadKey(n int64) string { return fmt.Sprint("spread:", n%64) }

func tlsFromEnvironment() *tls.Config {
	own, ownErr := tls.LoadX509KeyPair(os.Getenv("REDIS_CERT"), os.Getenv("REDIS_KEY"))
	ca, caErr := os.ReadFile(os.Getenv("REDIS_CA"))
	if err := errors.Join(ownErr, caErr); err != nil {
		panic(err)
	}
	config := &tls.Config{RootCAs: x509.NewCertPool(), Certificates: []tls.Certificate{own}}
	config.RootCAs.AppendCertsFromPEM(ca)
	return config
}

func goRedisCluster(seeds []string) *redis.ClusterClient {
	o := &redis.ClusterOptions{
		Addrs: seeds, TLSConfig: tlsFromEnvironment(),
		Username: os.Getenv("REDIS_USERNAME"), Password: os.Getenv("REDIS_PASSWORD"),
	}
	if os.Getenv("CLIENT_DEFAULTS") == "" {
		o.ClusterStateReloadInterval, o.DialerRetries = time.Second, 1
	}
	return redis.NewClusterClient(o)
}

func goRedisClusterCounter(args []string) (func(tell func(int64)) error, error) {
	ctx, key, client := context.Background(), args[0], goRedisCluster(args[1:])
	return func(tell func(int64)) error {
		time.Sleep(clusterPace)
		n, err := client.Incr(ctx, key).Result()
		if err == nil {
			err = client.Set(ctx, spreadKey(n), key, 0).Err()
		}
		if err == nil {
			tell(n)
		}
		return err
	}, nil
}

func rueidisClusterCounter(args []string) (func(tell func(int64)) error, error) {
	ctx, key := context.Background(), args[0]
	client, err := rueidis.NewClient(rueidis.ClientOption{
		InitAddress: args[1:], TLSConfig: tlsFromEnvironment(),
		Username: os.Getenv("REDIS_USERNAME"), Password: os.Getenv("REDIS_PASSWORD"),
	})
	if err != nil {
		return nil, err
	}
	return func(tell func(int64)) error {
		time.Sleep(clusterPace)
		n, err := client.Do(ctx, client.B().Incr().Key(key).Build()).AsInt64()
		if err == nil {
			err = client.Do(ctx, client.B().Set().Key(spreadKey(n)).Value(key).Build()).Error()
		}
		if err == nil {
			tell(n)
		}
		return err
	}, nil
}

// asynqCluster is an asynq.RedisConnOpt. asynq.RedisClusterClientOpt lacks the reload interval.
type asynqCluster struct{ seeds []string }

func (c asynqCluster) MakeRedisClient() any { return goRedisCluster(c.seeds) }
