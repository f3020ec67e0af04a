package server

import (
	"bytes"
	"context"
	"sync/atomic"

	"repld/internal/redis/commands"
	"repld/internal/redis/info"
	"repld/internal/redis/pubsub"
)

// subscriptions is the channels and patterns of one session. The hub calls its exported methods on
// any goroutine.
//
// On a standby, a change has its effect at once, and its confirmation is queued in the hub until
// the active counts it. The session meanwhile executes further changes, because clients such as
// Celery await no confirmation. Any other command waits for the queue (R25).
type subscriptions struct {
	srv    *Server
	client *info.Client
	pushes *pushQueue
	names  [3]map[string]struct{} // by [pubsub.Kind]

	// queued is set from beginQueueing until endQueueing, and counts as a source of pushes.
	queued      bool
	queuedBytes atomic.Int64
}

const (
	// maxQueuedBytes is the memory of queued replies at which a session stops executing changes.
	maxQueuedBytes = 8 << 20
	// queuedReplyOverhead is the memory of a queued reply beyond its bytes.
	queuedReplyOverhead = 200
)

// Message implements pubsub.Subscriber.
func (su *subscriptions) Message(m *pubsub.Message, pattern *string) {
	su.pushes.pushOrClose(m.Encode(int(su.client.Proto.Load()), pattern))
}

// MessagesLost implements pubsub.Subscriber.
func (su *subscriptions) MessagesLost() { su.srv.popsInDoubt.closeSubscriber(su.pushes.end) }

// record updates the session's own list, and reports whether c changes it.
func (su *subscriptions) record(c pubsub.Change) bool {
	if _, subscribed := su.names[c.Kind][c.Name]; subscribed == c.Subscribe {
		return false
	}
	if !c.Subscribe {
		delete(su.names[c.Kind], c.Name)
		su.pushes.removeSource()
		su.client.Subscriptions[c.Kind].Add(-1)
		return true
	}
	if su.names[c.Kind] == nil {
		su.names[c.Kind] = map[string]struct{}{}
	}
	su.srv.watchIsolation()
	su.pushes.addSource()
	su.names[c.Kind][c.Name] = struct{}{}
	su.client.Subscriptions[c.Kind].Add(1)
	return true
}

// change makes a change that needs no other node.
func (su *subscriptions) change(c pubsub.Change) {
	if !c.Subscribe { // first, because a message for a session without a source is dropped
		su.srv.messages.Unsubscribe(su, c.Kind, c.Name)
	}
	if su.record(c) && c.Subscribe {
		su.srv.messages.Subscribe(su, c.Kind, c.Name)
	}
}

// beginQueueing is called before the first [subscriptions.queueChange] of a command.
func (su *subscriptions) beginQueueing() {
	if !su.queued {
		su.queued = true
		su.pushes.keepAccepting()
	}
}

// queueChange gives a recorded change to the hub, which sends reply as its confirmation.
func (su *subscriptions) queueChange(c pubsub.Change, reply []byte) {
	su.srv.messages.QueueChange(su, c, su.sender(reply))
	su.srv.relay.ChangeQueued()
}

// queueReply sends a reply behind the queued confirmations.
func (su *subscriptions) queueReply(reply []byte) {
	if len(reply) > 0 {
		su.pushes.hold() // earlier replies may not be sent yet
		su.srv.messages.AfterChanges(su, su.sender(reply))
	}
}

// sender counts a reply as queued, and returns the function that sends it.
func (su *subscriptions) sender(reply []byte) func() {
	size := int64(len(reply) + queuedReplyOverhead)
	su.queuedBytes.Add(size)
	return func() {
		su.queuedBytes.Add(-size)
		if len(reply) > 0 {
			su.pushes.push(reply)
		}
	}
}

// awaitQueue waits until the queued changes are confirmed. If ctx ends first, it confirms them.
func (su *subscriptions) awaitQueue(ctx context.Context) {
	confirmed := make(chan struct{})
	su.srv.messages.AfterChanges(su, func() { close(confirmed) })
	select {
	case <-confirmed:
	case <-ctx.Done():
		su.srv.messages.ConfirmNow(su)
	}
}

// endQueueing is called once nothing is queued.
func (su *subscriptions) endQueueing() {
	su.queued = false
	su.pushes.removeSource()
}

// all returns the changes that end all subscriptions.
func (su *subscriptions) all() (list []pubsub.Change) {
	for kind, names := range su.names {
		for name := range names {
			list = append(list, pubsub.Change{Topic: pubsub.Topic{Kind: pubsub.Kind(kind), Name: name}})
		}
	}
	return list
}

// stop ends all subscriptions at once. The client first gets the replies that are queued.
func (su *subscriptions) stop() {
	if su.queued {
		su.srv.messages.ConfirmNow(su)
		su.endQueueing()
	}
	for _, c := range su.all() {
		su.change(c)
	}
}

// mustAwaitConfirmations reports whether the session has queued replies that its next step would
// overtake, or too many of them.
func (s *Session) mustAwaitConfirmations() bool {
	su, entries := &s.subscriptions, s.batch.entries
	switch {
	case !su.queued:
		return false
	case len(entries) == 0:
		return s.input.err != nil
	case len(entries) > 1 || entries[0].cmd == nil || su.queuedBytes.Load() > maxQueuedBytes:
		return true
	}
	// Libraries check a subscription's connection with PING, and await that no more than the rest.
	return !changesSubscriptions(entries[0].cmd) && entries[0].cmd.Name != "ping"
}

// awaitConfirmations waits until the queued replies are sent or are part of the output.
func (s *Session) awaitConfirmations() {
	s.subscriptions.awaitQueue(s.end.Context())
	if s.pushes.awaitsLease() {
		s.identity.awaitConfirmed() // if that fails, takePending closes the connection
	}
	s.out.Raw(s.pushes.takePending())
	s.subscriptions.endQueueing()
}

// cutReply removes the output from an offset on, and returns a copy of it.
func (s *Session) cutReply(from int) []byte {
	reply := bytes.Clone(s.out.Bytes()[from:])
	s.out.Truncate(from)
	return reply
}

// changesSubscriptions reports whether cmd is SUBSCRIBE, UNSUBSCRIBE or one of their variants.
func changesSubscriptions(cmd *commands.Command) bool {
	return cmd.Has(commands.PubSub) && cmd.Has(commands.Unbatched)
}

// allowedWhileSubscribed reports whether a RESP2 subscriber may run cmd. Few commands are allowed,
// because RESP2 replies and messages cannot be told apart.
func allowedWhileSubscribed(cmd *commands.Command) bool {
	switch cmd.Name {
	case "subscribe", "unsubscribe", "psubscribe", "punsubscribe", "ssubscribe", "sunsubscribe", "ping", "quit", "reset":
		return true
	}
	return false
}
