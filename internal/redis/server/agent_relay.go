package server

import (
	"context"
	"errors"
	"strconv"
	"time"

	"repld/internal/base/membudget"
	"repld/internal/redis/commands"
	"repld/internal/redis/forward"
	"repld/internal/redis/pubsub"
	"repld/wal"
)

// This file has the active's part of an agent's relay. It sends only what that agent has subscribed
// to, and its user may read (R40).

var subscribeCommands = [...]string{pubsub.Channel: "subscribe", pubsub.Pattern: "psubscribe", pubsub.Shard: "ssubscribe"}

// reportAgentSubscribers implements REPLD.LISTENERS CHANGES for an agent.
func (c *call) reportAgentSubscribers(list []pubsub.Count) error {
	s, link := c.s, c.s.agent
	for i, count := range list {
		if text := s.refusesSubscription(count); text != "" {
			return c.Fail(text)
		}
		// Every publisher gets the sum of the counts.
		list[i].Subscribers = min(count.Subscribers, int(s.srv.maxClients.Load()))
	}
	if !link.relays() {
		link.relay.Store(s.srv.messages.Select(s.relayLink(), s.srv.users.grantedAt(s.identity.name()), s.memory.account.NewCharge(membudget.Output)))
		link.stream.relays.Store(link.channel.Number(), link.relay.Load())
	}
	own, ok := link.stream.relays.Load(link.channel.Number())
	if !ok {
		return c.Fail("ERR this link polls the subscriptions of another")
	}
	selection := own.(*pubsub.Selection)
	link.updateTracking(s.srv, selection, list)
	c.writeCursor(selection.UpdateCounts(list))
	return nil
}

// refusesSubscription returns the error that a client of this user would get for a subscription.
func (s *Session) refusesSubscription(c pubsub.Count) string {
	if c.Subscribers == 0 {
		return ""
	}
	if g := s.srv.gate(); g != nil {
		return gateError(g).text
	}
	switch {
	case c.Kind.Tracks() && s.agent.stream.mayTrack():
		return ""
	case c.Kind.Tracks():
		return errAgentCannotTrack
	}
	name := subscribeCommands[c.Kind]
	return s.identity.refuses(s.srv.shared.Table.ByName[name], [][]byte{[]byte(name), []byte(c.Name)})
}

// takeSelection removes the last argument, and returns the selection of the channel that it names.
// If there is none, that link has just been closed, and so this one is.
func (c *call) takeSelection() (*pubsub.Selection, error) {
	last := len(c.Args) - 1
	number, _ := strconv.ParseUint(string(c.Args[last]), 10, 64)
	c.Args = c.Args[:last]
	found, ok := c.s.agent.stream.relays.Load(number)
	if !ok {
		return nil, c.closeLink()
	}
	selection := found.(*pubsub.Selection)
	c.s.agent.relay.Store(selection)
	return selection, nil
}

// closeLink refuses the request. An error reply would make the agent disconnect its subscribers.
func (c *call) closeLink() error {
	c.s.refused = errLinkClosed
	return commands.ErrReplied
}

// pollSelection is like [Session.awaitMessages] for an agent.
func (s *Session) pollSelection(from *pubsub.Selection, at pubsub.Cursor, maxMessage int64) (p pubsub.Poll, err error) {
	sent := s.srv.messages.SentUpTo()
	for range relayPollTimeout / relayRefresh {
		ctx, cancel := context.WithTimeout(s.end.Context(), relayRefresh)
		p, err = from.Poll(ctx, at, maxMessage)
		idle := errors.Is(ctx.Err(), context.DeadlineExceeded) && at.Reached(p.Next)
		cancel()
		if err != nil || !idle || !p.Empty() || p.Next.LSN != sent {
			break
		}
	}
	if s.agent.stream.version == 1 {
		p.Gap, p.Lost = p.Gap || p.Lost != nil, nil
	}
	size := 0
	for _, key := range p.Stale.Keys {
		size += len(key)
	}
	for _, m := range p.Messages {
		size += len(m.Channel) + len(m.Payload)
	}
	if size > forward.SmallMessage {
		err = s.reserveForAgent(size)
	}
	return p, err
}

// noticesOf returns the fields of the entries of a poll that are no messages.
func noticesOf(p pubsub.Poll) (fields []string) {
	for _, t := range p.Lost {
		fields = append(fields, forward.LostMark, t.Name, strconv.Itoa(int(t.Kind)))
	}
	for _, key := range p.Stale.Keys {
		fields = append(fields, forward.ChangedMark, string(key), "")
	}
	if p.Stale.All {
		fields = append(fields, forward.FlushMark, "", "")
	}
	if p.Applied != 0 {
		fields = append(fields, forward.AppliedMark, strconv.FormatUint(uint64(p.Applied), 10), "")
	}
	return fields
}

// findUnsentFor is [Server.findUnsent], limited to the subscriptions of an agent if there is one.
func (s *Server) findUnsentFor(selection *pubsub.Selection, after wal.LSN) ([]pubsub.Topic, error) {
	if selection == nil {
		return s.findUnsent(s.ctx, after, time.Time{})
	}
	channels, err := s.findUnsent(s.ctx, after, selection.VisibleSince())
	return selection.Filter(channels), err
}
