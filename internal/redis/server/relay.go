package server

import (
	"context"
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
		{Name: "repld.messages", Arity: 3, Flags: flags | commands.Blocking, Since: "1.1.0", Doc: "Internal, for standbys: returns the messages published after a cursor.", Do: withSession(cmdPollMessages)},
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
	ctx, cancel := context.WithTimeout(c.s.info.CloseCtx, relayPollTimeout)
	defer cancel()
	list, place := c.s.srv.messages.WaitMessagesAfter(ctx, c.s.srv.tenure(), pubsub.Cursor{Name: string(c.Args[1]), Next: uint64(next)})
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
	if !c.s.relayed || len(c.Args)%3 != 1 {
		return c.Fail(errStandbysOnly)
	}
	var t pubsub.SubscriberCounts
	for part := c.Args[1:]; len(part) > 0; part = part[3:] {
		kind, ok1 := resp.ParseInt(part[0])
		n, ok2 := resp.ParseInt(part[2])
		if !ok1 || !ok2 || kind < 0 || int(kind) >= len(t) {
			return c.Fail(errStandbysOnly)
		}
		if t[kind] == nil {
			t[kind] = map[string]int{}
		}
		t[kind][string(part[1])] = int(n)
	}
	c.s.reportsSubscriptions = true
	c.s.srv.messages.SetRemoteSubscriptions(c.s.relaySourceID(), t)
	c.W.Array(0)
	return nil
}

// relaySourceID identifies the link over which a standby reports its subscriptions.
func (s *Session) relaySourceID() string { return strconv.FormatInt(s.info.ID, 10) }
