// Command clients exercises a Go client library as an application would, for test/clients. Run it
// as "clients LIBRARY ADDRESS...". It increments a counter until standard input is closed, and
// prints "ok N" with increasing N, or "err REASON".
package main

import (
	"fmt"
	"io"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/hibiken/asynq"
)

// counters maps each library to a constructor. The resulting function increments the counter and
// reports the new value once it is confirmed.
var counters = map[string]func(addrs []string) (func(tell func(int64)) error, error){
	"redis_rate": rateLimitCounter,
	"redsync":    lockedCounter,
	"rueidis":    cachedCounter,

	"rueidis-socket":   cachedSocketCounter,
	"go-redis-cluster": goRedisClusterCounter,
	"rueidis-cluster":  rueidisClusterCounter,
}

func main() {
	library, addrs := os.Args[1], os.Args[2:]
	switch library {
	case "asynq-add":
		addJobs(asynqNode(addrs[0]), "default")
		return
	case "asynq-work":
		if err := newWorker(asynqNode(addrs[0]), "default").Run(asynq.HandlerFunc(work)); err != nil {
			panic(err)
		}
		return
	case "asynq-cluster":
		addAndProcessJobs(asynqCluster{addrs[1:]}, addrs[0])
		return
	case "asynq-speed":
		n, err := strconv.Atoi(addrs[1])
		if err == nil {
			err = asynqSpeed(addrs[0], n, len(addrs) > 2)
		}
		if err != nil {
			panic(err)
		}
		return
	}
	count, err := counters[library](addrs)
	if err != nil {
		panic(err)
	}
	workers := 1
	if library == "redsync" {
		workers = 2 // they compete for the lock
	}
	for range workers {
		go func() {
			for {
				if err := count(func(n int64) { fmt.Println("ok", n) }); err != nil {
					fmt.Println("err", strings.ReplaceAll(err.Error(), "\n", " "))
					time.Sleep(20 * time.Millisecond)
				}
			}
		}()
	}
	_, _ = io.Copy(io.Discard, os.Stdin)
}
