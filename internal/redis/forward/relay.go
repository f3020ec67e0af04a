package forward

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

// PubSubRelay delivers messages published on the active to this node's subscribers while it is a
// standby, and reports the local subscriptions to the active. Each direction uses its own ordinary
// link. Package pubsub describes the commands.
type PubSubRelay struct {
	ctx    context.Context // canceled when the server closes
	from   Forwarder       // nil: there is no active to ask
	to     *pubsub.Hub
	logger *slog.Logger

	startOnce sync.Once
	done      sync.WaitGroup

	mu struct {
		sync.Mutex
		cursor      pubsub.Cursor // the messages before it were delivered
		reporter    *reporter     // nil unless both links are open
		failed      bool          // an attempt to follow the active has ended
		unsupported bool          // the active has no pub/sub
		changed     chan struct{} // closed when one of the above changes
	}
}

const (
	relayRetry = 100 * time.Millisecond
	// relayGrace is how long a subscriber waits for a relay that has failed to reach the active.
	relayGrace = time.Second
	// Retry interval if the active does not know the command.
	relayUnsupportedRetry = 10 * time.Second
	relayRoleCheck        = time.Second // how often an active rechecks its role
)

// NewRelay returns a relay that starts with [PubSubRelay.WaitLive] and stops when ctx is done.
func NewRelay(ctx context.Context, from Forwarder, to *pubsub.Hub, logger *slog.Logger) *PubSubRelay {
	return &PubSubRelay{ctx: ctx, from: from, to: to, logger: logger}
}

// WaitStopped waits for the relay's goroutines to exit.
func (r *PubSubRelay) WaitStopped() { r.done.Wait() }

// WaitLive starts the relay if necessary, and waits until it can receive messages or ctx is done.
// Once an attempt has failed, it waits only for relayGrace, because there may be no active.
func (r *PubSubRelay) WaitLive(ctx context.Context) {
	if r.from == nil {
		return
	}
	r.startOnce.Do(func() { r.done.Go(r.run) })
	grace, cancel := context.WithTimeout(ctx, relayGrace)
	defer cancel()
	r.waitUntil(grace, func() bool { return r.mu.reporter != nil || r.mu.unsupported })
	r.waitUntil(ctx, func() bool { return r.mu.reporter != nil || r.mu.failed })
}

// Sync waits until the active counts this node's current subscriptions, and everything that it has
// published before is delivered. It returns early if ctx is done or the relay is not live.
func (r *PubSubRelay) Sync(ctx context.Context) {
	r.mu.Lock()
	rep := r.mu.reporter
	r.mu.Unlock()
	if rep == nil {
		return
	}
	if end, ok := rep.sync(ctx); ok {
		r.waitUntil(ctx, func() bool { return r.mu.reporter != rep || r.mu.cursor.Reached(end) })
	}
}

// waitUntil waits until ok returns true, this node is the active, or ctx is done. ok is called with
// r.mu held.
func (r *PubSubRelay) waitUntil(ctx context.Context, ok func() bool) {
	for ctx.Err() == nil && !r.from.Active() {
		r.mu.Lock()
		if r.mu.changed == nil {
			r.mu.changed = make(chan struct{})
		}
		done, changed := ok(), r.mu.changed
		r.mu.Unlock()
		if done {
			return
		}
		select {
		case <-changed:
		case <-ctx.Done():
		}
	}
}

// update calls change with r.mu held, and wakes the callers of waitUntil.
func (r *PubSubRelay) update(change func()) {
	r.mu.Lock()
	defer r.mu.Unlock()
	change()
	if r.mu.changed != nil {
		close(r.mu.changed)
		r.mu.changed = nil
	}
}

func (r *PubSubRelay) cursor() pubsub.Cursor {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.mu.cursor
}

// run follows the current active until the server closes.
func (r *PubSubRelay) run() {
	for r.ctx.Err() == nil {
		changed := r.from.Changed()
		pause := relayRetry
		if r.from.Active() {
			// Fetch all messages of the next active.
			r.update(func() { r.mu.cursor = pubsub.Cursor{Name: "own"} })
			pause = relayRoleCheck
		} else {
			err := r.followActive()
			var unknown *resp.Error
			older := errors.As(err, &unknown)
			if r.update(func() { r.mu.failed, r.mu.unsupported = true, older }); older {
				pause = relayUnsupportedRetry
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

// followActive fetches messages and reports subscriptions until either fails or another node
// becomes the active. It does not reconnect for any other reason, because the active counts this
// node's subscribers only while the link that reported them is open.
func (r *PubSubRelay) followActive() error {
	all, ctx := errgroup.WithContext(r.ctx)
	goWithLink := func(over func(l *Link) error) {
		all.Go(func() error {
			return r.WithLink(ctx, func(ctx context.Context, l *Link) error {
				all.Go(func() error { return r.waitLinkStale(ctx, l) })
				return over(l)
			})
		})
	}
	goWithLink(func(l *Link) (err error) {
		// With a cursor nothing is missed, however late the next reply arrives.
		if r.cursor().Name == "" {
			if err := r.fetchMessages(ctx, l); err != nil {
				return err
			}
		}
		goWithLink(func(l *Link) error {
			rep := newReporter(l, r.to)
			r.update(func() { r.mu.reporter, r.mu.unsupported = rep, false })
			defer r.update(func() { r.mu.reporter = nil })
			return rep.run(ctx)
		})
		for err == nil {
			err = r.fetchMessages(ctx, l)
		}
		return err
	})
	return all.Wait()
}

// waitLinkStale returns an error once l no longer leads to the active, or ctx is done.
func (r *PubSubRelay) waitLinkStale(ctx context.Context, l *Link) error {
	for {
		changed := r.from.Changed()
		if r.from.IsStaleLink(l.Conn) {
			return errors.New("another node is the active")
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// WithLink opens a link to the active, calls over with it, and closes it.
func (r *PubSubRelay) WithLink(ctx context.Context, over func(ctx context.Context, l *Link) error) error {
	l, err := Open(ctx, r.from)
	if err != nil {
		return err
	}
	defer l.Abort()
	return over(ctx, l)
}

// fetchMessages polls the active once and delivers its messages. The cursor survives reconnects, so
// messages published in between are not lost if the active is the same.
func (r *PubSubRelay) fetchMessages(ctx context.Context, l *Link) error {
	at := r.cursor()
	reply, err := l.Call(ctx, "repld.messages", at.Name, strconv.FormatUint(at.Next, 10))
	if err != nil {
		return err
	}
	next, list, err := parseMessages(reply)
	if err != nil {
		return fmt.Errorf("invalid message list from the active: %w", err)
	}
	if at.Skips(len(list), next) {
		if n := r.to.DropSubscribers(); n > 0 {
			r.logger.Warn("subscribers disconnected: the active dropped messages before this node fetched them", "clients", n)
		}
	}
	r.to.Deliver(list)
	r.update(func() { r.mu.cursor = next })
	return nil
}

// ShardMark precedes a message to a shard channel.
const ShardMark = "s"

// parseMessages parses a cursor and the messages after it in a reply.
func parseMessages(reply [][]byte) (at pubsub.Cursor, list []*pubsub.Message, err error) {
	if len(reply)%3 != 2 {
		return at, nil, fmt.Errorf("%d elements", len(reply))
	}
	for part := reply[2:]; len(part) > 0; part = part[3:] {
		m := &pubsub.Message{Channel: part[1], Payload: part[2]}
		switch string(part[0]) {
		case "":
		case ShardMark:
			m.Kind = pubsub.Shard
		default:
			return at, nil, fmt.Errorf("unknown message kind %q", part[0])
		}
		list = append(list, m)
	}
	at.Name = string(reply[0])
	at.Next, err = strconv.ParseUint(string(reply[1]), 10, 64)
	return at, list, err
}
