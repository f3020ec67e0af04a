package torture

import (
	"context"
	"fmt"
	"time"

	"github.com/redis/go-redis/v9"

	"repld/test/torture/history"
)

// workWait is how long a worker waits for a job.
const workWait = 100 * time.Millisecond

// enqueue adds a job to a random queue.
func (c *client) enqueue(conn *redis.Client, to *node) history.Outcome {
	q := history.Queues[c.rnd.IntN(len(history.Queues))]
	return c.put(conn, to, q.Put, q.Key(c.l.tag), q.Into(c.l.tag))
}

// executor returns a history.Do that runs commands on conn.
func executor(conn *redis.Client) history.Do {
	return func(args ...string) ([]string, history.Outcome) {
		all := make([]any, len(args))
		for i, a := range args {
			all[i] = a
		}
		reply, err := conn.Do(context.Background(), all...).Result()
		return flattenReply(reply), history.OutcomeOf(err)
	}
}

// drainJobs makes the workers of a stopped load finish the remaining jobs.
func (p *scenarioRun) drainJobs(l *load) error {
	conn := redis.NewClient(clientOptions(p.active.Socket, opTimeout))
	defer conn.Close()
	for _, w := range l.workers {
		if err := p.until(time.Minute, fmt.Sprintf("jobs of %s are done", w.Key(l.tag)), func() error { return w.Drain(executor(conn)) }); err != nil {
			return err
		}
	}
	return nil
}
