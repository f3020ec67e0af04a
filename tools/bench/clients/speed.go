package main

import (
	"bytes"
	"context"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hibiken/asynq"
	"github.com/redis/go-redis/v9"
)

// asynqSpeed enqueues jobs and then processes them, 64 at a time, and prints the seconds that each
// phase took.
func asynqSpeed(socket string, jobs int, wait bool) error {
	const workers = 64
	node := asynqNode(socket)
	client := redis.NewClient(&redis.Options{
		Network: "unix", Addr: socket, Username: node.Username, Password: node.Password, PoolSize: 2 * workers,
	})
	if wait {
		client.AddHook(waitHook{client})
	}
	began := time.Now()
	adder, payload := asynq.NewClientFromRedisClient(client), bytes.Repeat([]byte("x"), 100)
	var left atomic.Int64
	left.Store(int64(jobs))
	errs := make(chan error, workers)
	var all sync.WaitGroup
	for range workers {
		all.Go(func() {
			for left.Add(-1) >= 0 {
				if _, err := adder.Enqueue(asynq.NewTask("job", payload)); err != nil {
					errs <- err
					return
				}
			}
		})
	}
	all.Wait()
	select {
	case err := <-errs:
		return err
	default:
	}
	added := time.Now()
	done := make(chan struct{})
	left.Store(int64(jobs))
	server := asynq.NewServerFromRedisClient(client, asynq.Config{Concurrency: workers, LogLevel: asynq.ErrorLevel})
	if err := server.Start(asynq.HandlerFunc(func(context.Context, *asynq.Task) error {
		if left.Add(-1) == 0 {
			close(done)
		}
		return nil
	})); err != nil {
		return err
	}
	<-done
	fmt.Println(added.Sub(began).Seconds(), time.Since(added).Seconds())
	return nil
}

// waitHook sends WAIT after each script, so that a replica acknowledges its writes.
type waitHook struct{ client *redis.Client }

func (waitHook) DialHook(next redis.DialHook) redis.DialHook { return next }

func (waitHook) ProcessPipelineHook(next redis.ProcessPipelineHook) redis.ProcessPipelineHook {
	return next
}

func (c waitHook) ProcessHook(next redis.ProcessHook) redis.ProcessHook {
	return func(ctx context.Context, cmd redis.Cmder) error {
		if !strings.HasPrefix(cmd.Name(), "eval") {
			return next(ctx, cmd)
		}
		_, _ = c.client.Pipelined(ctx, func(p redis.Pipeliner) error {
			err := p.Process(ctx, cmd)
			p.Do(ctx, "WAIT", 1, 0)
			return err
		}) // errors are reported by the individual commands
		return cmd.Err()
	}
}
