// Command jobqueue is a job queue that keeps working through failovers.
//
//	jobqueue socket|sentinel submit      makes a job of each line of standard input
//	jobqueue socket|sentinel work NAME   processes jobs; each worker needs its own name
//
// A job moves atomically from jobs:pending to jobs:running:NAME, and from there with its result to
// jobs:done. After a failure it may be processed again, but it gets exactly one result.
package main

import (
	"bufio"
	"context"
	"crypto/sha256"
	"errors"
	"flag"
	"fmt"
	"log"
	"os"

	"repld/client"
	"repld/examples/go/settings"
)

const pending, done = "jobs:pending", "jobs:done"

// finish stores a result only if the job is still running, so it is safe to repeat.
const finish = `if redis.call('LREM', KEYS[1], 1, ARGV[1]) == 1 then
  redis.call('RPUSH', KEYS[2], ARGV[2])
end
return redis.status_reply('OK')`

func main() {
	flag.Parse()
	c, err := settings.NewClient(flag.Arg(0))
	if err != nil {
		log.Fatal(err)
	}
	switch ctx := context.Background(); {
	case flag.Arg(1) == "submit":
		err = submit(ctx, c)
	case flag.Arg(1) == "work" && flag.NArg() == 3:
		err = work(ctx, c, "jobs:running:"+flag.Arg(2))
	default:
		err = errors.New("usage: jobqueue socket|sentinel submit|work NAME")
	}
	if err = errors.Join(err, c.Close()); err != nil {
		log.Fatal(err)
	}
}

func submit(ctx context.Context, c *client.Client) error {
	lines := bufio.NewScanner(os.Stdin)
	for lines.Scan() {
		// Do retries during a failover. The id prevents a duplicate job.
		if _, err := c.Do(ctx, client.NewID(), "RPUSH", pending, lines.Text()); err != nil {
			return err
		}
	}
	return lines.Err()
}

func work(ctx context.Context, c *client.Client, running string) error {
	for {
		err := step(ctx, c, running)
		if errors.Is(err, client.ErrUnknown) || errors.Is(err, client.ErrNoActive) {
			log.Print("retrying: ", err) // the next step finds out what has happened
		} else if err != nil {
			return err
		}
	}
}

// step finishes this worker's job. If it has none, step waits up to a second to claim one.
func step(ctx context.Context, c *client.Client, running string) error {
	job, err := c.Read(ctx, "LINDEX", running, 0)
	if errors.Is(err, client.ErrNil) {
		job, err = c.Write(ctx, "BLMOVE", pending, running, "LEFT", "RIGHT", 1)
	}
	if errors.Is(err, client.ErrNil) {
		return nil // the queue is empty
	} else if err != nil {
		return err
	}
	result := fmt.Sprintf("%s %x", job, sha256.Sum256(fmt.Append(nil, job)))
	_, err = c.Write(ctx, "EVAL", finish, 2, running, done, job, result)
	return err
}
