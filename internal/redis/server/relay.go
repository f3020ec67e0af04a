package server

import (
	"context"
	"math"
	"strconv"
	"time"

	"repld/internal/redis/commands"
	"repld/internal/redis/forward"
	"repld/internal/redis/pubsub"
	"repld/internal/redis/resp"
)

// relayCommands returns the internal commands of a standby's pub/sub relay. Clients may not use
// them.
func relayCommands() []*commands.Command {
	const flags = commands.Admin | commands.NoScript | commands.NoMulti | commands.Unbatched
	return commands.WithDocGroup("repld", []*commands.Command{
		{Name: "repld.messages", Arity: 3, Flags: flags | commands.Blocking | commands.SkipSlowlog, Since: "1.1.0", Doc: "Internal, for standbys: returns the messages published after a cursor.", Do: withSession(cmdPollMessages)},
		{Name: "repld.listeners", Arity: -1, Flags: flags, Since: "1.1.0", Doc: "Internal, for standbys: reports their subscription counts.", Do: withSession(cmdReportSubscribers)},
	})
}

// relayPollTimeout is how long the active waits for messages before it returns an empty result.
const relayPollTimeout = 10 * time.Second

const errStandbysOnly = "ERR only standbys of the group may use this command"

func cmdPollMessages(c *call) error {
	next, ok := resp.ParseInt(c.Args[2])
	if !c.s.relayed || !ok || next < 0 {
		return c.Fail(errStandbysOnly)
	}
	ctx, cancel := context.WithTimeout(c.s.end.Context(), relayPollTimeout)
	defer cancel()
	list, place := c.s.srv.messages.WaitMessagesAfter(ctx, c.s.relayLink(), c.s.srv.tenure(), pubsub.Cursor{Name: string(c.Args[1]), Next: uint64(next)})
	// A link that polls carries nothing else. An error would make the standby ask again forever.
	c.W.SetLimit(math.MaxInt32)
	c.W.Array(2 + 3*len(list))
	c.W.BulkString(place.Name)
	c.W.BulkInt(int64(place.Next))
	for _, m := range list {
		mark := ""
		if m.Kind == pubsub.Shard {
			mark = forward.ShardMark
		}
		c.W.BulkString(mark)
		c.W.Bulk(m.Channel)
		c.W.Bulk(m.Payload)
	}
	return nil
}

func cmdReportSubscribers(c *call) error {
	args := c.Args[1:]
	onlyChanges := len(args) > 0 && c.ArgIs(1, forward.ChangesWord)
	if onlyChanges {
		args = args[1:]
	}
	list, ok := parseCounts(args)
	if !c.s.relayed || !ok {
		return c.Fail(errStandbysOnly)
	}
	if !onlyChanges {
		c.s.srv.messages.ReplaceRemoteCounts(c.s.relayLink(), list)
		c.W.Array(0)
		return nil
	}
	end := c.s.srv.messages.UpdateRemoteCounts(c.s.relayLink(), c.s.srv.tenure(), list)
	c.W.Array(2)
	c.W.BulkString(end.Name)
	c.W.BulkInt(int64(end.Next))
	return nil
}

func parseCounts(args [][]byte) (list []pubsub.Count, ok bool) {
	for ; len(args) >= 3; args = args[3:] {
		kind, err := strconv.ParseUint(string(args[0]), 10, 8)
		n, ok := resp.ParseInt(args[2])
		if err != nil || !pubsub.Kind(kind).Valid() || !ok || n < 0 {
			return nil, false
		}
		list = append(list, pubsub.Count{Topic: pubsub.Topic{Kind: pubsub.Kind(kind), Name: string(args[1])}, Subscribers: int(n)})
	}
	return list, len(args) == 0
}

// relayLink identifies a standby's link to the Hub.
func (s *Session) relayLink() pubsub.Link { return pubsub.Link(s.info.ID) }

// awaitRelay starts the relay and waits for it, before the session subscribes.
func (s *Session) awaitRelay() {
	ctx, cancel := context.WithTimeout(s.end.Context(), s.srv.opts.ForwardWait)
	defer cancel()
	if s.submission.seq != nil {
		cancel() // this node is the active, and must not wait under the sequencer lock
	}
	s.srv.relay.WaitLive(ctx)
}

// changeSubscriptions calls change, and on a standby orders it with the active's messages: those
// published before go to the old subscriptions, and PUBLISH counts the new ones on return.
func (s *Session) changeSubscriptions(change func()) {
	if from := s.srv.opts.Messages; from == nil || s.inLoop || s.submission.seq != nil || from.Active() {
		change() // a session on an event loop has no subscriptions
		return
	}
	ctx, cancel := context.WithTimeout(s.end.Context(), s.srv.opts.ForwardWait)
	defer cancel()
	s.srv.relay.Sync(ctx)
	change()
	s.srv.relay.Sync(ctx)
}
