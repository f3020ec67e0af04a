package link

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strconv"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"repld/internal/redis/pubsub"
	"repld/internal/redis/resp"
)

// Relay brings what is published on the active to the listeners of this node while it is a standby, and tells the active who listens here. Each does so over a link of its own, which an active
// serves like any other: an older one answers that it does not know the command.
type Relay struct {
	ctx    context.Context // ends with the server
	from   Forwarder       // nil: there is no active to ask
	to     *pubsub.Hub
	limits resp.Limits
	logger *slog.Logger

	begin sync.Once
	done  sync.WaitGroup
	place pubsub.Place // of fetch

	mu struct {
		sync.Mutex
		live  bool          // messages come in, or this node is the active
		alive chan struct{} // closed when they do
	}
}

const (
	relayRetry = 100 * time.Millisecond
	relayOlder = 10 * time.Second // until an active that does not know the command is asked again
	relayLook  = time.Second      // until an active looks whether it still is one
)

// NewRelay makes one that does nothing before Wait, and ends with ctx.
func NewRelay(ctx context.Context, from Forwarder, to *pubsub.Hub, limits resp.Limits, logger *slog.Logger) *Relay {
	return &Relay{ctx: ctx, from: from, to: to, limits: limits, logger: logger}
}

// Ended returns when its goroutines have.
func (r *Relay) Ended() { r.done.Wait() }

// Wait begins to bring messages, and waits until they come in or ctx ends.
func (r *Relay) Wait(ctx context.Context) {
	if r.from == nil {
		return
	}
	r.begin.Do(func() { r.done.Go(r.run) })
	if r.from.Active() {
		return
	}
	r.mu.Lock()
	if r.mu.live {
		r.mu.Unlock()
		return
	}
	if r.mu.alive == nil {
		r.mu.alive = make(chan struct{})
	}
	alive := r.mu.alive
	r.mu.Unlock()
	select {
	case <-alive:
	case <-ctx.Done():
	}
}

func (r *Relay) setLive(live bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.mu.live = live
	if live && r.mu.alive != nil {
		close(r.mu.alive)
		r.mu.alive = nil
	}
}

// run follows the active, whoever that is, until the server closes.
func (r *Relay) run() {
	for r.ctx.Err() == nil {
		changed := r.from.Changed()
		pause := relayRetry
		if r.from.Active() {
			r.place = pubsub.Place{Name: "own"} // of the next active it wants all messages
			r.setLive(true)
			pause = relayLook
		} else {
			err := r.follow()
			var unknown *resp.Error
			older := errors.As(err, &unknown)
			if r.setLive(older); older { // nobody need wait for it
				pause = relayOlder
			}
			r.logger.Debug("pub/sub relay from the active interrupted", "error", err)
		}
		retry := time.NewTimer(pause)
		select {
		case <-changed:
		case <-retry.C:
		case <-r.ctx.Done():
		}
		retry.Stop()
	}
}

// follow fetches and reports until either fails or another node is the active. Not for less: the active counts this node's listeners only while it has the link that told of them.
func (r *Relay) follow() error {
	all, ctx := errgroup.WithContext(r.ctx)
	for _, over := range []func(context.Context, *Link) error{r.fetch, r.report} {
		all.Go(func() error {
			return r.Open(ctx, func(ctx context.Context, l *Link) error {
				all.Go(func() error { return r.outdated(ctx, l) })
				return over(ctx, l)
			})
		})
	}
	return all.Wait()
}

// outdated returns when a link leads to the active no more.
func (r *Relay) outdated(ctx context.Context, l *Link) error {
	for {
		changed := r.from.Changed()
		if r.from.Former(l.Conn) {
			return errors.New("another node is the active")
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// Open has a link to the active for the time of over.
func (r *Relay) Open(ctx context.Context, over func(ctx context.Context, l *Link) error) error {
	l, err := Open(ctx, r.from)
	if err != nil {
		return err
	}
	defer l.Cut()
	return over(ctx, l)
}

// fetch takes messages from the active. The place in their row is kept over links: what came in between is not lost if the active is the same.
func (r *Relay) fetch(ctx context.Context, l *Link) error {
	r.setLive(r.place.Name != "") // with a place nothing is missed, however late the first answer comes
	for {
		reply, err := l.Ask(ctx, r.limits, "repld.messages", r.place.Name, strconv.FormatUint(r.place.Next, 10))
		if err != nil {
			return err
		}
		next, err := strconv.ParseUint(string(reply[1]), 10, 64)
		if err != nil || len(reply)%3 != 2 {
			return fmt.Errorf("pub/sub relay: malformed reply with %d elements: %w", len(reply), err)
		}
		var list []*pubsub.Message
		for part := reply[2:]; len(part) > 0; part = part[3:] {
			m := &pubsub.Message{Channel: part[1], Payload: part[2]}
			switch string(part[0]) {
			case "":
			case ShardMark:
				m.Kind = pubsub.Shard
			default:
				return fmt.Errorf("pub/sub relay: unknown message kind %q", part[0])
			}
			list = append(list, m)
		}
		r.place = pubsub.Place{Name: string(reply[0]), Next: next}
		r.to.Deliver(list)
		r.setLive(true)
	}
}

// ShardMark stands before a message to a shard channel.
const ShardMark = "s"

// reportPause is the least time between two reports of who listens.
const reportPause = 10 * time.Millisecond

// report tells the active who listens here, whenever that changes.
func (r *Relay) report(ctx context.Context, l *Link) error {
	for {
		table, changed := r.to.Listening()
		args := []string{"repld.listeners"}
		for kind, names := range table {
			for name, n := range names {
				args = append(args, strconv.Itoa(kind), name, strconv.Itoa(n))
			}
		}
		if _, err := l.Ask(ctx, r.limits, args...); err != nil {
			return err
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return ctx.Err()
		}
		time.Sleep(reportPause)
	}
}
