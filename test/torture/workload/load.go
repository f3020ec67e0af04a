package workload

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"

	"repld/test/torture/serial"
)

// reconnectDelay is how long a client waits after an error.
const reconnectDelay = 100 * time.Millisecond

// Options configure a Load. All are required.
type Options struct {
	Prefix string // of all keys; no key with it may exist
	Seed   uint64
	Pace   time.Duration // mean pause between the steps of a client
}

// Load is a set of clients and their history. Only SetIdle may be called concurrently.
type Load struct {
	o       Options
	origin  time.Time // of the history's clock
	running sync.WaitGroup
	clients map[string][]*client // by route
	seeds   *rand.Rand

	lastID        atomic.Int64
	idle, stopped atomic.Bool

	mu struct {
		sync.Mutex
		history   []serial.Txn
		malformed error // the first reply of an unexpected type
	}
}

// New returns a load without clients.
func New(o Options) *Load {
	return &Load{
		o: o, origin: time.Now(), clients: map[string][]*client{},
		seeds: rand.New(rand.NewPCG(o.Seed, 0)),
	}
}

// nextID returns a unique positive number.
func (l *Load) nextID() int { return int(l.lastID.Add(1)) }

func (l *Load) streamKey() string { return l.o.Prefix + "stream" }

// Prepare creates the consumer group. It must succeed before Start, and may be repeated.
func (l *Load) Prepare(ctx context.Context, route Route) error {
	c := l.newClient(route, replyTimeout)
	defer c.close()
	err := c.redis.XGroupCreateMkStream(ctx, l.streamKey(), consumerGroup, "0").Err()
	if err != nil && !redis.HasErrorPrefix(err, "BUSYGROUP") {
		return err
	}
	return nil
}

// Start adds two clients on a route: one for lists and counters, and one for jobs.
func (l *Load) Start(ctx context.Context, route Route) {
	l.startClient(ctx, route, (*client).randomPipeline)
	l.startClient(ctx, route, (*client).processJobs)
}

// StartDepartures adds a client on a route whose workers leave while they wait for a job.
func (l *Load) StartDepartures(ctx context.Context, route Route) {
	l.startClient(ctx, route, (*client).replaceWorkers)
}

// StartWorkers adds a client on a route that pushes jobs, and more workers than it keeps busy, so
// that some are blocked at any time.
func (l *Load) StartWorkers(ctx context.Context, route Route) {
	l.startClient(ctx, route, (*client).feedWorkers)
	for range blockedWorkers {
		l.startClient(ctx, route, (*client).waitForJob)
	}
}

// StartReplicaReader adds a client on a route whose [Redirector] is read-only.
func (l *Load) StartReplicaReader(ctx context.Context, route Route) {
	l.startClient(ctx, route, (*client).readSnapshot)
}

// StartReader adds a client on a route whose user may only read.
func (l *Load) StartReader(ctx context.Context, route Route) {
	l.startClient(ctx, route, (*client).readWithoutPermissionToWrite)
}

func (l *Load) startClient(ctx context.Context, route Route, step func(*client, context.Context) error) {
	c := l.newClient(route, replyTimeout)
	l.clients[route.Name] = append(l.clients[route.Name], c)
	l.running.Go(func() { l.loop(ctx, c, step) })
}

// loop repeats step until Stop. After an error it waits until a read succeeds, because a write to
// an unreachable node would only add an unknown outcome, and those weaken the check.
func (l *Load) loop(ctx context.Context, c *client, step func(*client, context.Context) error) {
	defer c.close()
	reachable := false
	for !l.stopped.Load() && ctx.Err() == nil {
		time.Sleep(time.Duration(c.rnd.Int64N(int64(2 * l.o.Pace))))
		var err error
		switch start := time.Now(); {
		case l.idle.Load():
			continue
		case !reachable:
			if _, err = c.send(ctx, single(c.randomOp(serial.Read))); err != nil {
				// go-redis keeps a connection to a standby until a write is refused.
				c.reconnect()
			}
		default:
			if err = step(c, ctx); err == nil {
				c.lastSuccess.Store(&start)
			}
		}
		if reachable = err == nil; !reachable {
			c.lastError.Store(&err)
			time.Sleep(reconnectDelay)
		}
	}
}

// SetIdle suspends or resumes the clients. Their connections stay open.
func (l *Load) SetIdle(idle bool) { l.idle.Store(idle) }

// Progress returns nil if each client of a route has completed a step that began after since.
func (l *Load) Progress(route Route, since time.Time) error {
	for _, c := range l.clients[route.Name] {
		if t := c.lastSuccess.Load(); t != nil && t.After(since) {
			continue
		}
		if err := c.lastError.Load(); err != nil {
			return fmt.Errorf("a client of %s makes no progress; last error: %w", route.Name, *err)
		}
		return fmt.Errorf("a client of %s receives no reply", route.Name)
	}
	return nil
}

// Stop ends the clients and waits for the requests in flight.
func (l *Load) Stop() {
	l.stopped.Store(true)
	l.running.Wait()
}

func (l *Load) record(txns []serial.Txn) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.mu.history = append(l.mu.history, txns...)
}

func (l *Load) recordMalformed(err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.mu.malformed == nil {
		l.mu.malformed = err
	}
}

// History returns the recorded transactions. It also returns an error if a reply did not have the
// type that its command requires.
func (l *Load) History() ([]serial.Txn, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.mu.history, l.mu.malformed
}
