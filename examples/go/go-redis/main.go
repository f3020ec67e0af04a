// Command go-redis increments a counter with go-redis.
//
//	go-redis socket|sentinel
package main

import (
	"context"
	"crypto/tls"
	"errors"
	"flag"
	"fmt"
	"log"
	"net"
	"os"
	"time"

	"github.com/redis/go-redis/v9"

	"repld/examples/go/settings"
)

const (
	timeout   = 15 * time.Second // longer than the node's client.forward_wait
	noRetries = -1               // a write whose reply was lost may have executed
)

func connect(via string) (*redis.Client, error) {
	user, password := os.Getenv("REDIS_USERNAME"), os.Getenv("REDIS_PASSWORD")
	switch via {
	case "socket":
		return redis.NewClient(&redis.Options{
			Network: "unix", Addr: os.Getenv("REDIS_SOCKET"),
			Username: user, Password: password, ReadTimeout: timeout, MaxRetries: noRetries,
		}), nil
	case "sentinel":
		config, err := settings.TLS()
		if err != nil {
			return nil, err
		}
		// Without its own, shorter timeout, the client keeps asking a Sentinel whose host is gone.
		dialer := tls.Dialer{NetDialer: &net.Dialer{Timeout: time.Second}, Config: config}
		return redis.NewFailoverClient(&redis.FailoverOptions{
			MasterName: os.Getenv("REDIS_MASTER_NAME"), SentinelAddrs: settings.Sentinels(),
			Username: user, Password: password, ReadTimeout: timeout, MaxRetries: noRetries,
			Dialer: dialer.DialContext, DialerRetries: 1,
		}), nil
	}
	return nil, errors.New("usage: go-redis socket|sentinel")
}

func main() {
	flag.Parse()
	c, err := connect(flag.Arg(0))
	if err != nil {
		log.Fatal(err)
	}
	defer func() { _ = c.Close() }()

	visits, err := c.Incr(context.Background(), "visits").Result()
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println("visits:", visits)
}
