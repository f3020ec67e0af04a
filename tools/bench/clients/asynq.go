package main

import (
	"bufio"
	"context"
	"fmt"
	"os"

	"github.com/hibiken/asynq"
)

// jobs enqueues a job for each number on standard input and processes the jobs. The name of the
// queue is the hash tag of its keys.
func jobs(redis asynq.RedisConnOpt, queue string) {
	server := asynq.NewServer(redis, asynq.Config{Queues: map[string]int{queue: 1}})
	if err := server.Start(asynq.HandlerFunc(work)); err != nil {
		panic(err)
	}
	client := asynq.NewClient(redis)
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		if _, err := client.Enqueue(asynq.NewTask("job", lines.Bytes()), asynq.Queue(queue)); err != nil {
			fmt.Println("failed", lines.Text(), err)
		} else {
			fmt.Println("added", lines.Text())
		}
	}
	server.Shutdown()
}

func work(_ context.Context, job *asynq.Task) error {
	fmt.Printf("done %s\n", job.Payload())
	return nil
}
