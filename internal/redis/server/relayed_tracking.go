package server

import (
	"context"
	"slices"

	"repld/internal/redis/ending"
	"repld/internal/redis/pubsub"
	"repld/internal/redis/tracking"
	"repld/wal"
)

// This file has an agent's part of client-side caching. It tracks its clients' keys as a standby
// does, but has no log. Its relay therefore reports the modes in use, and fetches the changed keys.

const errAgentCannotTrack = "NOPERM the active does not track keys for this agent: " +
	"give its user the rule +client|tracking, and upgrade nodes that are older than the agent"

// awaitsRelay reports whether e must run alone, because it waits for the active.
func (s *Session) awaitsRelay(e *batchEntry) bool {
	return s.srv.agent != nil && e.cmd.Full == "client|tracking"
}

// enableThroughRelay is [tracker.enable] on an agent. It succeeds only once the active knows the
// mode, because a change before that would reach nobody.
func (c *call) enableThroughRelay(m tracking.Mode) error {
	s, t := c.s, &c.s.tracker
	ctx, cancel := context.WithTimeout(s.end.Context(), s.srv.opts.ForwardWait)
	defer cancel()
	s.srv.relay.Start()
	// The start of the relay flushes all caches, which a new client need not see.
	if s.srv.relay.AwaitReport(ctx) {
		if !s.srv.agent.remote.Report().Tracks {
			return c.Fail(errAgentCannotTrack)
		}
		t.enable(m, s.identity.user)
		for _, topic := range trackedTopics(m) {
			s.srv.messages.Subscribe(t, topic.Kind, topic.Name)
		}
		if s.srv.relay.AwaitReport(ctx) {
			return nil
		}
	}
	if t.subscriber != nil {
		s.end.Record(ending.StateUnknown)
	}
	if refusal := s.srv.relay.Refusal(); refusal != nil {
		return c.Fail(refusal.Error())
	}
	return c.Fail(s.srv.agent.unsentError(s.end.Reason()).Error())
}

// leaveRelay ends the subscriptions of enableThroughRelay.
func (t *tracker) leaveRelay() {
	for _, topic := range trackedTopics(t.mode) {
		t.srv.messages.Unsubscribe(t, topic.Kind, topic.Name)
	}
}

func trackedTopics(m tracking.Mode) (list []pubsub.Topic) {
	if !m.Broadcast {
		return []pubsub.Topic{{Kind: pubsub.TrackedReads}}
	}
	for _, prefix := range slices.Compact(slices.Clone(m.Prefixes)) {
		list = append(list, pubsub.Topic{Kind: pubsub.TrackedPrefix, Name: prefix})
	}
	return list
}

// Message implements [pubsub.Subscriber]. The tracked topics have no messages.
func (t *tracker) Message(*pubsub.Message, *string) {}

// MessagesLost implements [pubsub.Subscriber]. A client drops its cache with its connection.
func (t *tracker) MessagesLost() { t.pushes.end.Record(ending.MessagesLost) }

// invalidateRelayed passes on what the relay has fetched. upTo is 0, or the last record that it
// covers.
func (s *Server) invalidateRelayed(stale pubsub.Stale, upTo wal.LSN) {
	if stale.All && s.tracking.InUse() {
		s.invalidateCaches()
	}
	s.tracking.Changed(stale.Keys, upTo)
}
