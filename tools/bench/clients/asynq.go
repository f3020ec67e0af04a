package main

import (
	"bufio"
	"context"
	"fmt"
	"os"
	"path/filepath"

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
	return asynq.NewServer(redis, asynq.Config{Queues: map[string]int{queue: 1}})
}

func addAndProcessJobs(redis asynq.RedisConnOpt, queue string) {
	server := newWorker(redis, queue)
	if err := server.Start(asynq.HandlerFunc(work)); err != nil {
		panic(err)
	}
	defer server.Shutdown()
	addJobs(redis, queue)
}

// addJobs enqueues a job for each number on standard input.
func addJobs(redis asynq.RedisConnOpt, queue string) {
	client := asynq.NewClient(redis)
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		if _, err := client.Enqueue(asynq.NewTask("job", lines.Bytes()), asynq.Queue(queue)); err != nil {
			fmt.Println("failed", lines.Text(), err)
		} else {
			fmt.Println("added", lines.Text())
		}
	}
}

func work(_ context.Context, job *asynq.Task) error {
	fmt.Printf("done %s\n", job.Payload())
	return nil
}
