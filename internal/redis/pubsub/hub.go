package pubsub

import (
	"maps"
	"slices"
	"sync"

	"repld/internal/base/connlimit"
	"repld/internal/base/shrinkmap"
)

// Kind is the kind of a subscription.
type Kind uint8

const (
	Channel Kind = iota
	Pattern      // glob pattern over channel names
	Shard        // separate channel namespace, for clients that expect Redis Cluster
	// TrackedReads, which has no name, and TrackedPrefix are the modes of an agent's caching
	// clients. They have no messages.
	TrackedReads
	TrackedPrefix
	numKinds
)

// Tracks reports whether k is a mode of client-side caching.
func (k Kind) Tracks() bool { return k == TrackedReads || k == TrackedPrefix }

// Valid reports whether k is one of the kinds above.
func (k Kind) Valid() bool { return k < numKinds }

// Subscriber receives messages. Its methods must not block or call the Hub.
type Subscriber interface {
	Message(m *Message, pattern *string)
	// MessagesLost is called when the subscriber may have missed messages. It gets no further ones.
	MessagesLost()
}

// Hub tracks the subscribers of one node.
type Hub struct {
	// Broadcast takes each published message that has AllGroups. It must not block, and must be set
	// before there is one.
	Broadcast func(channel, payload []byte)

	records records

	mu struct {
		sync.Mutex
		// topics holds the topics that have a subscriber on any node.
		topics [numKinds]shrinkmap.Map[string, *subscribers]
		// localTopics counts those that have one on this node.
		localTopics [numKinds]int
		changes     *Changes // nil unless the subscriptions are being reported
		// elsewhere holds the subscription counts that other nodes have reported.
		elsewhere map[Link]*counts
		// selections has those of the links that are an agent's.
		selections map[Link]*Selection
		recent     backlog

		unconfirmed map[Subscriber]*unconfirmed
		lastChange  ChangeNumber
	}
}

// subscribers holds the subscribers of one topic.
type subscribers struct {
	local  shrinkmap.Map[Subscriber, bool]
	remote int                             // the sum of the counts of all links
	agents shrinkmap.Map[*Selection, bool] // those of the links that are an agent's
	// leaving are no longer counted, but receive until their UNSUBSCRIBE is confirmed.
	leaving shrinkmap.Map[Subscriber, bool]
}

// count returns the number of subscribers on all nodes. s may be nil.
func (s *subscribers) count() int {
	if s == nil {
		return 0
	}
	return s.local.Len() + s.remote
}

// here returns the subscribers on this node. s may be nil.
func (s *subscribers) here() map[Subscriber]bool {
	if s == nil {
		return nil
	}
	return s.local.Entries()
}

// updateLocked calls change with the subscribers of a topic, and forgets the topic if none is left.
func (h *Hub) updateLocked(t Topic, change func(*subscribers)) {
	topics := &h.mu.topics[t.Kind]
	s := topics.Get(t.Name)
	if s == nil {
		s = &subscribers{}
		topics.Put(t.Name, s)
	}
	h.mu.localTopics[t.Kind] -= min(s.local.Len(), 1)
	change(s)
	h.mu.localTopics[t.Kind] += min(s.local.Len(), 1)
	if s.count() == 0 && s.leaving.Len() == 0 {
		topics.Delete(t.Name)
	}
}

// Subscribe subscribes l to a channel or pattern. It returns false if l is already subscribed.
func (h *Hub) Subscribe(l Subscriber, kind Kind, name string) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.mu.topics[kind].Get(name).here()[l] {
		return false
	}
	h.updateLocked(Topic{kind, name}, func(s *subscribers) { s.local.Put(l, true) })
	h.mu.changes.add(Topic{kind, name})
	return true
}

// Unsubscribe removes a subscription of l.
func (h *Hub) Unsubscribe(l Subscriber, kind Kind, name string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.unsubscribeLocked(l, Topic{kind, name})
}

func (h *Hub) unsubscribeLocked(l Subscriber, t Topic) {
	if !h.mu.topics[t.Kind].Get(t.Name).here()[l] {
		return // it was dropped, and the next active may not even know its kind
	}
	h.updateLocked(t, func(s *subscribers) { s.local.Delete(l) })
	h.mu.changes.add(t)
}

// DropSubscribers ends all subscriptions on this node because messages were lost, and returns the
// number of subscribers. Caching clients stay.
func (h *Hub) DropSubscribers() int { return h.Drop(func(t Topic) bool { return !t.Kind.Tracks() }) }

// Drop is like [Hub.DropSubscribers] for the subscribers of some topics.
func (h *Hub) Drop(lost func(Topic) bool) int {
	h.mu.Lock()
	defer h.mu.Unlock()
	dropped, all := map[Subscriber]bool{}, h.localCountsLocked()
	for _, c := range all {
		if lost(c.Topic) {
			maps.Copy(dropped, h.mu.topics[c.Kind].Get(c.Name).here())
		}
	}
	for _, c := range all {
		for _, l := range slices.Collect(maps.Keys(h.mu.topics[c.Kind].Get(c.Name).here())) {
			if dropped[l] {
				h.unsubscribeLocked(l, c.Topic)
			}
		}
	}
	for l := range dropped {
		connlimit.Client.CountRejection(connlimit.ErrBehind)
		l.MessagesLost()
	}
	return len(dropped)
}

// Publish sends a message to the subscribers on all nodes.
func (h *Hub) Publish(m *Message) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.publishLocked(m)
}

func (h *Hub) publishLocked(m *Message) {
	h.mu.recent.add(m, h.records.sentUpTo())
	h.deliver(m, Cursor{})
	h.selectLocked()
	if m.AllGroups {
		h.Broadcast(m.Channel, m.Payload)
	}
}

// CountReceivers returns the number of subscribers on all nodes that would receive m. As in Redis,
// its cost grows with the patterns but not with the channels.
func (h *Hub) CountReceivers(m *Message) int {
	h.mu.Lock()
	defer h.mu.Unlock()
	n := h.mu.topics[m.Kind].Entries()[string(m.Channel)].count()
	for pattern, s := range h.patternsForLocked(m) {
		if matchesPattern(pattern, m.Channel) {
			n += s.count()
		}
	}
	return n
}

// patternsForLocked returns the patterns that may match m.
func (h *Hub) patternsForLocked(m *Message) map[string]*subscribers {
	if m.Kind == Shard {
		return nil
	}
	return h.mu.topics[Pattern].Entries()
}

// Deliver passes the result of a poll to this node's subscribers. next is the cursor after it.
func (h *Hub) Deliver(list []*Message, next Cursor) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for i, m := range list {
		// An agent does not get every message, so this one may be earlier still.
		h.deliver(m, Cursor{Name: next.Name, Next: next.Next - uint64(len(list)-1-i)})
	}
}

// deliver passes on m, which precedes the cursor before. That is zero on the active.
func (h *Hub) deliver(m *Message, before Cursor) {
	if s := h.mu.topics[m.Kind].Entries()[string(m.Channel)]; s.receivesHere() {
		h.deliverTo(s, Topic{m.Kind, string(m.Channel)}, m, before)
	}
	for pattern, s := range h.patternsForLocked(m) {
		if s.receivesHere() && matchesPattern(pattern, m.Channel) {
			h.deliverTo(s, Topic{Pattern, pattern}, m, before)
		}
	}
}

// receivesHere reports whether a subscriber on this node gets the messages. s may be nil.
func (s *subscribers) receivesHere() bool { return s != nil && s.local.Len()+s.leaving.Len() > 0 }

func (h *Hub) deliverTo(s *subscribers, t Topic, m *Message, before Cursor) {
	for l := range s.local.Entries() {
		h.sendLocked(l, t, m, before)
	}
	for l := range s.leaving.Entries() {
		h.sendLocked(l, t, m, before)
	}
}

// HasSubscribers reports whether this node has a subscriber of messages.
func (h *Hub) HasSubscribers() bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	n := &h.mu.localTopics
	return n[Channel]+n[Pattern]+n[Shard] > 0
}

// Scope selects the nodes whose subscribers are reported.
type Scope uint8

const (
	AllNodes Scope = iota // on the active, which knows those of its standbys
	ThisNode
)

// countIn is like count, for the nodes of a scope.
func (s *subscribers) countIn(scope Scope) int {
	if scope == ThisNode {
		return len(s.here())
	}
	return s.count()
}

// SubscribedNames returns the sorted channels or patterns that have a subscriber.
func (h *Hub) SubscribedNames(scope Scope, kind Kind) (names []string) {
	h.mu.Lock()
	for name, s := range h.mu.topics[kind].Entries() {
		if s.countIn(scope) > 0 {
			names = append(names, name)
		}
	}
	h.mu.Unlock()
	slices.Sort(names)
	return names
}

// CountNames returns the length of [Hub.SubscribedNames].
func (h *Hub) CountNames(scope Scope, kind Kind) int {
	h.mu.Lock()
	defer h.mu.Unlock()
	if scope == ThisNode {
		return h.mu.localTopics[kind]
	}
	return h.mu.topics[kind].Len()
}

// CountSubscribers returns the number of subscribers of a channel or pattern.
func (h *Hub) CountSubscribers(scope Scope, kind Kind, name string) int {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.mu.topics[kind].Get(name).countIn(scope)
}
