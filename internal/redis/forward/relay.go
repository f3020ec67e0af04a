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
// link. An active of an older version replies that the command is unknown.
type PubSubRelay struct {
	ctx    context.Context // canceled when the server closes
	from   Forwarder       // nil: there is no active to ask
	to     *pubsub.Hub
	limits resp.Limits
	logger *slog.Logger

	startOnce sync.Once
	done      sync.WaitGroup
	cursor    pubsub.Cursor // owned by fetch

	mu struct {
		sync.Mutex
		live  bool          // messages are arriving, or this node is the active
		alive chan struct{} // closed when live becomes true
	}
}

const (
	relayRetry = 100 * time.Millisecond
	// Retry interval if the active does not know the command.
	relayUnsupportedRetry = 10 * time.Second
	relayRoleCheck        = time.Second // how often an active rechecks its role
)

// NewRelay returns a Relay that starts at the first call to WaitLive and stops when ctx is done.
func NewRelay(ctx context.Context, from Forwarder, to *pubsub.Hub, limits resp.Limits, logger *slog.Logger) *PubSubRelay {
	return &PubSubRelay{ctx: ctx, from: from, to: to, limits: limits, logger: logger}
}

// WaitStopped waits for the relay's goroutines to exit.
func (r *PubSubRelay) WaitStopped() { r.done.Wait() }

// WaitLive starts the relay if necessary, and waits until it can receive messages or ctx is done.
func (r *PubSubRelay) WaitLive(ctx context.Context) {
	if r.from == nil {
		return
	}
	r.startOnce.Do(func() { r.done.Go(r.run) })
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

func (r *PubSubRelay) setLive(live bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.mu.live = live
	if live && r.mu.alive != nil {
		close(r.mu.alive)
		r.mu.alive = nil
	}
}

// run follows the current active until the server closes.
func (r *PubSubRelay) run() {
	for r.ctx.Err() == nil {
		changed := r.from.Changed()
		pause := relayRetry
		if r.from.Active() {
			r.cursor = pubsub.Cursor{Name: "own"} // fetch all messages of the next active
			r.setLive(true)
			pause = relayRoleCheck
		} else {
			err := r.followActive()
			var unknown *resp.Error
			older := errors.As(err, &unknown)
			if r.setLive(older); older { // subscribers need not wait for an older active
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

// followActive runs fetch and report until either fails or another node becomes the active. It does
// not reconnect for any other reason, because the active counts this node's subscribers only while
// the link that reported them is open.
func (r *PubSubRelay) followActive() error {
	all, ctx := errgroup.WithContext(r.ctx)
	for _, over := range []func(context.Context, *Link) error{r.fetchMessages, r.reportSubscriptions} {
		all.Go(func() error {
			return r.WithLink(ctx, func(ctx context.Context, l *Link) error {
				all.Go(func() error { return r.waitLinkStale(ctx, l) })
				return over(ctx, l)
			})
		})
	}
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

// fetchMessages receives messages from the active. The cursor survives reconnects, so messages
// published in between are not lost if the active is the same.
func (r *PubSubRelay) fetchMessages(ctx context.Context, l *Link) error {
	// With a cursor nothing is missed, however late the first reply arrives.
	r.setLive(r.cursor.Name != "")
	for {
		reply, err := l.Call(ctx, r.limits, "repld.messages", r.cursor.Name, strconv.FormatUint(r.cursor.Next, 10))
		if err != nil {
			return err
		}
		if len(reply)%3 != 2 {
			return fmt.Errorf("invalid message list from the active: %d elements", len(reply))
		}
		next, err := strconv.ParseUint(string(reply[1]), 10, 64)
		if err != nil {
			return fmt.Errorf("invalid message list from the active: %w", err)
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
		r.cursor = pubsub.Cursor{Name: string(reply[0]), Next: next}
		r.to.Deliver(list)
		r.setLive(true)
	}
}

// ShardMark precedes a message to a shard channel.
const ShardMark = "s"

// minReportInterval is the minimum time between two subscription reports.
const minReportInterval = 10 * time.Millisecond

// reportSubscriptions sends this node's subscription counts to the active whenever they change.
func (r *PubSubRelay) reportSubscriptions(ctx context.Context, l *Link) error {
	for {
		table, changed := r.to.LocalSubscriptions()
		args := []string{"repld.listeners"}
		for kind, names := range table {
			for name, n := range names {
				args = append(args, strconv.Itoa(kind), name, strconv.Itoa(n))
			}
		}
		if _, err := l.Call(ctx, r.limits, args...); err != nil {
			return err
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return ctx.Err()
		}
		time.Sleep(minReportInterval)
	}
}
