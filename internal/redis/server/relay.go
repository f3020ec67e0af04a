package server

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"sync"
	"time"

	"repld/internal/redis/commands"
	"repld/internal/redis/link"
	"repld/internal/redis/pubsub"
	"repld/internal/redis/resp"
)

// relay brings what is published on the active to the listeners of this node while it is a standby, and tells the active who listens here. Each does so over a link of its own, which an active
// serves like any other: an older one answers that it does not know the command.
type relay struct {
	srv   *Server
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
	relayPoll  = 10 * time.Second // until the active answers that there is nothing
)

// wait begins to bring messages, and waits until they come in or ctx ends.
func (r *relay) wait(ctx context.Context) {
	from := r.srv.opts.Messages
	if from == nil {
		return
	}
	r.begin.Do(func() {
		r.done.Go(func() { r.run(r.fetch, r.stands) })
		r.done.Go(func() { r.run(r.report, func(bool) {}) })
	})
	if from.Active() {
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

// stands is told whether this node needs no messages from another one. If it does later, it wants all since then.
func (r *relay) stands(alone bool) {
	if alone {
		r.place = pubsub.Place{Name: "own"}
	}
	r.setLive(alone)
}

func (r *relay) setLive(live bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.mu.live = live
	if live && r.mu.alive != nil {
		close(r.mu.alive)
		r.mu.alive = nil
	}
}

// run does one of both over links to the active, whoever that is, until the server closes. It tells live whether this node is the active, and needs nothing from another one.
func (r *relay) run(over func(ctx context.Context, l *link.Link) error, live func(bool)) {
	from := r.srv.opts.Messages
	for r.srv.ctx.Err() == nil {
		changed := from.Changed()
		pause := relayRetry
		if live(from.Active()); from.Active() {
			pause = relayLook
		} else {
			ctx, cancel := context.WithCancel(r.srv.ctx)
			go func() {
				select {
				case <-changed: // another active, maybe
					cancel()
				case <-ctx.Done():
				}
			}()
			err := r.open(ctx, over)
			cancel()
			var unknown *resp.Error
			if errors.As(err, &unknown) {
				pause = relayOlder
				live(true) // nobody need wait
			}
			r.srv.opts.Logger.Debug("messages of the active interrupted", "error", err)
		}
		retry := time.NewTimer(pause)
		select {
		case <-changed:
		case <-retry.C:
		case <-r.srv.ctx.Done():
		}
		retry.Stop()
	}
}

func (r *relay) open(ctx context.Context, over func(ctx context.Context, l *link.Link) error) error {
	conn, epochs, err := r.srv.opts.Messages.Open(ctx)
	if err != nil {
		return err
	}
	defer conn.Close()
	return over(ctx, link.New(conn, epochs))
}

// fetch takes messages from the active. The place in their row is kept over links: what came in between is not lost if the active is the same.
func (r *relay) fetch(ctx context.Context, l *link.Link) error {
	for {
		reply, err := l.Ask(ctx, r.srv.opts.Limits, "repld.messages", r.place.Name, strconv.FormatUint(r.place.Next, 10))
		if err != nil {
			return err
		}
		next, err := strconv.ParseUint(string(reply[1]), 10, 64)
		if err != nil || len(reply)%3 != 2 {
			return fmt.Errorf("messages of the active: %d parts: %w", len(reply), err)
		}
		var list []*pubsub.Message
		for part := reply[2:]; len(part) > 0; part = part[3:] {
			m := &pubsub.Message{Channel: part[1], Payload: part[2]}
			switch string(part[0]) {
			case "":
			case shardMark:
				m.Kind = pubsub.Shard
			default:
				return fmt.Errorf("messages of the active: unknown kind %q", part[0])
			}
			list = append(list, m)
		}
		r.place = pubsub.Place{Name: string(reply[0]), Next: next}
		r.srv.messages.Deliver(list)
		r.setLive(true)
	}
}

// shardMark stands before a message to a shard channel.
const shardMark = "s"

// reportPause is the least time between two reports of who listens.
const reportPause = 10 * time.Millisecond

// report tells the active who listens here, whenever that changes.
func (r *relay) report(ctx context.Context, l *link.Link) error {
	for {
		table, changed := r.srv.messages.Listening()
		args := []string{"repld.listeners"}
		for kind, names := range table {
			for name, n := range names {
				args = append(args, strconv.Itoa(kind), name, strconv.Itoa(n))
			}
		}
		if _, err := l.Ask(ctx, r.srv.opts.Limits, args...); err != nil {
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

// relayCommands are what a standby asks. Clients are refused.
func relayCommands() []*commands.Command {
	const flags = commands.Admin | commands.NoScript | commands.NoMulti | commands.Alone
	return commands.InGroup("repld", []*commands.Command{
		{Name: "repld.messages", Arity: 3, Flags: flags | commands.Blocking, Since: "1.1.0", Doc: "For standbys: returns what was published behind a place.", Do: own(cmdMessages)},
		{Name: "repld.listeners", Arity: -1, Flags: flags, Since: "1.1.0", Doc: "For standbys: tells who listens there.", Do: own(cmdListeners)},
	})
}

const errForStandbys = "ERR only standbys of the group may ask this"

func cmdMessages(c *call) error {
	next, ok := resp.ParseInt(c.Args[2])
	if !c.s.relayed || !ok || next < 0 {
		return c.Fail(errForStandbys)
	}
	ctx, cancel := context.WithTimeout(c.s.info.kicked, relayPoll)
	defer cancel()
	list, place := c.s.srv.messages.After(ctx, c.s.srv.tenure(), pubsub.Place{Name: string(c.Args[1]), Next: uint64(next)})
	c.W.Array(2 + 3*len(list))
	c.W.BulkString(place.Name)
	c.W.BulkInt(int64(place.Next))
	for _, m := range list {
		mark := ""
		if m.Kind == pubsub.Shard {
			mark = shardMark
		}
		c.W.BulkString(mark)
		c.W.Bulk(m.Channel)
		c.W.Bulk(m.Payload)
	}
	return nil
}

func cmdListeners(c *call) error {
	if !c.s.relayed || len(c.Args)%3 != 1 {
		return c.Fail(errForStandbys)
	}
	var t pubsub.Table
	for part := c.Args[1:]; len(part) > 0; part = part[3:] {
		kind, ok1 := resp.ParseInt(part[0])
		n, ok2 := resp.ParseInt(part[2])
		if !ok1 || !ok2 || kind < 0 || int(kind) >= len(t) {
			return c.Fail(errForStandbys)
		}
		if t[kind] == nil {
			t[kind] = map[string]int{}
		}
		t[kind][string(part[1])] = int(n)
	}
	c.s.tells = true
	c.s.srv.messages.Elsewhere(c.s.source(), t)
	c.W.Array(0)
	return nil
}

// source names the link over which a standby tells who listens there.
func (s *Session) source() string { return strconv.FormatInt(s.info.id, 10) }
