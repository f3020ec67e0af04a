package clientfleet

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"repld/test/support/cluster/harness"
)

const (
	writeInterval   = 2 * time.Millisecond // on average, of all writers together
	publishInterval = 200 * time.Millisecond

	channelName = "rounds"
	largeKey    = "large"
)

// Fleet is a set of running clients. Its methods are for one goroutine.
type Fleet struct {
	prefix     string // of its keys and its channel
	clients    []*client
	writerPace time.Duration
	control    Route        // for jobs, messages and checks
	round      atomic.Int64 // advanced by AwaitServed
	cancel     context.CancelFunc
	running    sync.WaitGroup

	mu struct {
		sync.Mutex
		stats   Stats
		lastAck time.Time
	}
}

// Stats describes an interval of a run.
type Stats struct {
	Resets     int // connections that failed or broke
	Refusals   int // error replies, and answers that lead to no active
	FirstError error
	Pause      time.Duration // the longest time between two acknowledged writes
}

// Count counts the error of a client, unless it is nil.
func (s *Stats) Count(err error) {
	s.FirstError = cmp.Or(s.FirstError, err)
	if errors.Is(err, errRefused) {
		s.Refusals++
	} else if err != nil {
		s.Resets++
	}
}

// Start lets all clients connect at once. The route of the first also carries jobs and messages.
func Start(ctx context.Context, clients []Client) (*Fleet, error) {
	f := &Fleet{prefix: "fleet:" + rand.Text()[:8] + ":", control: clients[0].Route}
	err := f.withControl(ctx, func(_ context.Context, c *Conn) error {
		return f.control.write(c, []string{"SET", f.prefix + largeKey, strings.Repeat("x", largeValueBytes)})
	})
	if err != nil {
		return nil, err
	}
	for i, c := range clients {
		f.clients = append(f.clients, &client{Client: c, fleet: f, key: f.prefix + strconv.Itoa(i), asked: make(chan struct{}, 1)})
		if c.Kind == Writer {
			f.writerPace += writeInterval
		}
	}
	ctx, f.cancel = context.WithCancel(ctx)
	for _, c := range f.clients {
		f.running.Go(func() { c.run(ctx) })
	}
	return f, nil
}

// Stop closes all connections.
func (f *Fleet) Stop() {
	f.cancel()
	f.running.Wait()
}

// withControl calls use with a new connection to the active, until it succeeds.
func (f *Fleet) withControl(ctx context.Context, use func(context.Context, *Conn) error) error {
	ctx, cancel := context.WithTimeout(ctx, harness.RecoveryLimit)
	defer cancel()
	attempt := -1
	return harness.Until(ctx, harness.RecoveryLimit, func() error {
		attempt++
		c, err := f.control.Dial(ctx, attempt)
		if err != nil {
			return err
		}
		defer c.Close()
		return use(ctx, c)
	})
}

// AwaitServed begins a round, and waits until every client has been served in it. See [Kind].
func (f *Fleet) AwaitServed(ctx context.Context) error {
	round := strconv.FormatInt(f.round.Add(1), 10)
	publish := []string{"PUBLISH", f.prefix + channelName, round}
	requests := [][]string{publish}
	for _, c := range f.clients {
		select {
		case c.asked <- struct{}{}:
		default:
		}
		if c.Kind == Worker {
			requests = append(requests, []string{"RPUSH", c.key, round})
		}
	}
	err := f.withControl(ctx, func(ctx context.Context, c *Conn) error {
		err := f.control.write(c, requests...)
		for err == nil && harness.Until(ctx, publishInterval, f.checkServed) != nil {
			_, err = c.Do(publish...) // for those that have subscribed since
		}
		return err
	})
	return errors.Join(f.checkServed(), err)
}

func (f *Fleet) checkServed() error {
	for _, c := range f.clients {
		if c.served.Load() < f.round.Load() {
			last := cmp.Or(c.lastErr.Load(), new(errors.New("none")))
			return fmt.Errorf("%s %s over %s is not served; its last error: %w", c.Kind, c.key, c.Route.Name, *last)
		}
	}
	return nil
}

func (f *Fleet) recordError(err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.mu.stats.Count(err)
}

func (f *Fleet) recordAck() {
	f.mu.Lock()
	defer f.mu.Unlock()
	if !f.mu.lastAck.IsZero() {
		f.mu.stats.Pause = max(f.mu.stats.Pause, time.Since(f.mu.lastAck))
	}
	f.mu.lastAck = time.Now()
}

// AwaitWrite waits until another write is acknowledged.
func (f *Fleet) AwaitWrite(ctx context.Context) error {
	since := time.Now()
	return harness.Until(ctx, harness.RecoveryLimit, func() error {
		f.mu.Lock()
		defer f.mu.Unlock()
		if f.mu.lastAck.Before(since) {
			return errors.New("no write is acknowledged")
		}
		return nil
	})
}

// TakeStats returns what has happened since its last call, or since the start.
func (f *Fleet) TakeStats() Stats {
	f.mu.Lock()
	defer f.mu.Unlock()
	stats := f.mu.stats
	f.mu.stats = Stats{}
	return stats
}

// Writes counts the writes of a run. No writer sends one twice.
type Writes struct{ Acked, Lost, Duplicated int }

// Verify stops the clients, and compares their acknowledged writes with the active's data.
func (f *Fleet) Verify(ctx context.Context) (w Writes, err error) {
	f.Stop()
	err = f.withControl(ctx, func(_ context.Context, conn *Conn) error {
		w = Writes{}
		for _, c := range f.clients {
			if c.Kind != Writer {
				continue
			}
			stored, err := conn.Do("LRANGE", c.key, "0", "-1")
			if err != nil {
				return err
			}
			w.compare(c.acked, stored)
		}
		return nil
	})
	return w, err
}

func (w *Writes) compare(acked, stored []string) {
	present := map[string]bool{}
	for _, number := range stored {
		present[number] = true
	}
	w.Acked += len(acked)
	w.Duplicated += len(stored) - len(present)
	for _, number := range acked {
		if !present[number] {
			w.Lost++
		}
	}
}
