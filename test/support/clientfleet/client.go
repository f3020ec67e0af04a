package clientfleet

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"sync/atomic"
	"time"

	"repld/internal/base/sleep"
)

// Kind is what a client does.
type Kind string

// The kinds of clients, and when each counts as served.
const (
	Idle       Kind = "idle client" // sends one GET when asked, as a connection in a pool does
	Worker     Kind = "worker"      // waits in BLPOP, and gets a job or has just connected
	Subscriber Kind = "subscriber"  // gets a new message
	Writer     Kind = "writer"      // appends numbers to a list, and has a new one acknowledged
	SlowReader Kind = "slow reader" // requests many large values at once, and reads another one
)

const (
	minRetryDelay = 50 * time.Millisecond
	maxRetryDelay = time.Second

	largeValueBytes   = 400_000
	maxLargePipeline  = 100
	largeReadInterval = 200 * time.Millisecond
)

// Client describes one client.
type Client struct {
	Kind  Kind
	Route Route
}

// Mix returns n clients, divided evenly among the routes. Each route has one slow reader. Of the
// others, 5 % write, 15 % subscribe, 30 % are workers, and half are idle.
func Mix(n int, routes []Route) []Client {
	shares := slices.Concat(
		[]Kind{Writer}, slices.Repeat([]Kind{Subscriber}, 3), slices.Repeat([]Kind{Worker}, 6), slices.Repeat([]Kind{Idle}, 10))
	clients := make([]Client, n)
	for i := range clients {
		clients[i] = Client{SlowReader, routes[i%len(routes)]}
		if row := i / len(routes); row > 0 {
			clients[i].Kind = shares[(row-1)%len(shares)]
		}
	}
	return clients
}

// client is a running [Client].
type client struct {
	Client
	fleet *Fleet
	key   string
	asked chan struct{} // capacity 1: a round has begun

	served  atomic.Int64 // the last round in which it was served
	lastErr atomic.Pointer[error]

	// Owned by run.
	retryDelay time.Duration
	sent       int
	acked      []string
}

func (c *client) run(ctx context.Context) {
	for attempt := 0; ; attempt++ {
		err := c.useConnection(ctx, attempt)
		if ctx.Err() != nil {
			return
		}
		c.lastErr.Store(&err)
		c.fleet.recordError(fmt.Errorf("%s over %s: %w", c.Kind, c.Route.Name, err))
		c.retryDelay = min(max(2*c.retryDelay, minRetryDelay), maxRetryDelay)
		_ = sleep.For(ctx, rand.N(c.retryDelay))
	}
}

// useConnection connects, and works until an error occurs.
func (c *client) useConnection(ctx context.Context, attempt int) error {
	conn, err := c.Route.Dial(ctx, attempt)
	if err != nil {
		return err
	}
	defer conn.Close()
	switch c.Kind {
	case Worker:
		return c.takeJobs(conn)
	case Subscriber:
		return c.subscribe(conn)
	case Writer:
		return c.write(ctx, conn)
	case SlowReader:
		return c.readSlowly(ctx, conn)
	default:
		return c.idle(ctx, conn)
	}
}

func (c *client) markServed(round int64) {
	c.retryDelay = 0
	c.served.Store(max(round, c.served.Load()))
}

func (c *client) idle(ctx context.Context, conn *Conn) error {
	for {
		round := c.fleet.round.Load()
		if _, err := conn.Do("GET", c.key); err != nil {
			return err
		}
		c.markServed(round)
		select {
		case <-c.asked:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// takeJobs counts a new connection as served, because the round's job may have been lost with the
// previous one. A worker that keeps its connection must get its job.
func (c *client) takeJobs(conn *Conn) error {
	round := c.fleet.round.Load()
	if _, err := conn.Do("LLEN", c.key); err != nil {
		return err
	}
	c.markServed(round)
	for {
		if err := conn.send([]string{"BLPOP", c.key, "0"}); err != nil {
			return err
		}
		if err := c.receiveRound(conn); err != nil {
			return err
		}
	}
}

func (c *client) subscribe(conn *Conn) error {
	_, err := conn.Do("SUBSCRIBE", c.fleet.prefix+channelName)
	for err == nil {
		err = c.receiveRound(conn)
	}
	return err
}

// receiveRound reads a job or a message, which ends with the number of its round.
func (c *client) receiveRound(conn *Conn) error {
	reply, err := conn.appendReply(nil)
	if err != nil || len(reply) == 0 {
		return err
	}
	round, err := strconv.ParseInt(reply[len(reply)-1], 10, 64)
	c.markServed(round)
	return err
}

func (c *client) write(ctx context.Context, conn *Conn) error {
	for {
		round := c.fleet.round.Load()
		c.sent++
		number := strconv.Itoa(c.sent)
		if err := c.Route.write(conn, []string{"RPUSH", c.key, number}); err != nil {
			return err
		}
		c.acked = append(c.acked, number)
		c.fleet.recordAck()
		c.markServed(round)
		select {
		case <-c.asked:
		case <-time.After(rand.N(2 * c.fleet.writerPace)):
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

func (c *client) readSlowly(ctx context.Context, conn *Conn) error {
	// A stopping node waits for its slow readers, which would make a small run long.
	depth := min(1+len(c.fleet.clients)/20, maxLargePipeline)
	requests := slices.Repeat([][]string{{"GET", c.fleet.prefix + largeKey}}, depth)
	for {
		if err := conn.send(requests...); err != nil {
			return err
		}
		for range requests {
			round := c.fleet.round.Load()
			value, err := conn.appendReply(nil)
			if err != nil || len(value) != 1 || len(value[0]) != largeValueBytes {
				return cmp.Or(err, fmt.Errorf("the large value does not have %d bytes", largeValueBytes))
			}
			c.markServed(round)
			_ = sleep.For(ctx, largeReadInterval)
		}
	}
}
