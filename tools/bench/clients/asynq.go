package main

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/hibiken/asynq"
)

// asynqNode returns the options for the path of a socket, or for HOST:PORT with TLS. The
// credentials, if there are any, are in the environment.
func asynqNode(addr string) asynq.RedisClientOpt {
	o := asynq.RedisClientOpt{
		Network: "unix", Addr: addr, Username: os.Getenv("REDIS_USERNAME"), Password: os.Getenv("REDIS_PASSWORD"),
	}
	if !filepath.IsAbs(addr) {
		o.Network, o.TLSConfig = "tcp", tlsFromEnvironment()
	}
	return o
}

// newWorker returns a server for one queue, whose name is the hash tag of its keys.
func newWorker(redis asynq.RedisConnOpt, queue string) *asynq.Server {
	return asynq.NewServer(redis, asynq.Config{
		Queues:         map[string]int{queue: 1},
		RetryDelayFunc: func(int, error, *asynq.Task) time.Duration { return time.Second },
	})
}

func addAndProcessJobs(redis asynq.RedisConnOpt, queue string) {
	server := newWorker(redis, queue)
	if err := server.Start(asynq.HandlerFunc(work)); err != nil {
		panic(err)
	}
	defer server.Shutdown()
	addJobs(redis, queue)
}

// addJobs enqueues a job for each line of standard input, which has its number and payload size.
func addJobs(redis asynq.RedisConnOpt, queue string) {
	client := asynq.NewClient(redis)
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		var n, size int
		if _, err := fmt.Sscan(lines.Text(), &n, &size); err != nil {
			panic(err)
		}
		job := asynq.NewTask("job", fmt.Appendf(nil, "%d %s", n, strings.Repeat("x", size)))
		if _, err := client.Enqueue(job, asynq.Queue(queue)); err != nil {
			fmt.Println("failed", n, err)
		} else {
			fmt.Println("added", n)
		}
	}
}

func work(ctx context.Context, job *asynq.Task) error {
	n, payload, _ := bytes.Cut(job.Payload(), []byte(" "))
	if retries, _ := asynq.GetRetryCount(ctx); len(payload) > 0 && retries == 0 {
		return errors.New("the first attempt fails")
	}
	fmt.Printf("done %s %d\n", n, len(payload))
	return nil
}
