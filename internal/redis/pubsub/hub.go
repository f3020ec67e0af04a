package pubsub

import (
	"maps"
	"slices"
	"sync"
)

// Kind is the kind of a subscription.
type Kind uint8

const (
	Channel Kind = iota
	Pattern      // glob pattern over channel names
	Shard        // separate channel namespace, for clients that expect Redis Cluster
	numKinds
)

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
	mu struct {
		sync.Mutex
		listeners [numKinds]map[string]map[Subscriber]struct{}
		changes   *Changes // nil unless the subscriptions are being reported
		// elsewhere holds the subscription counts that other nodes have reported.
		elsewhere map[Link]*counts
		recent    backlog
	}
}

// Subscribe subscribes l to a channel or pattern. It returns false if l is already subscribed.
func (h *Hub) Subscribe(l Subscriber, kind Kind, name string) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.mu.listeners[kind] == nil {
		h.mu.listeners[kind] = map[string]map[Subscriber]struct{}{}
	}
	all := h.mu.listeners[kind]
	if _, ok := all[name][l]; ok {
		return false
	}
	if all[name] == nil {
		all[name] = map[Subscriber]struct{}{}
	}
	all[name][l] = struct{}{}
	h.mu.changes.add(Topic{kind, name})
	return true
}

// Unsubscribe removes a subscription of l.
func (h *Hub) Unsubscribe(l Subscriber, kind Kind, name string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	all := h.mu.listeners[kind]
	if delete(all[name], l); len(all[name]) == 0 {
		delete(all, name)
	}
	h.mu.changes.add(Topic{kind, name})
}

// DropSubscribers ends all subscriptions on this node because messages were lost, and returns the
// number of subscribers.
func (h *Hub) DropSubscribers() int {
	h.mu.Lock()
	defer h.mu.Unlock()
	dropped := map[Subscriber]struct{}{}
	for kind, names := range h.mu.listeners {
		for name, all := range names {
			maps.Copy(dropped, all)
			h.mu.changes.add(Topic{Kind(kind), name})
		}
		clear(names)
	}
	for l := range dropped {
		l.MessagesLost()
	}
	return len(dropped)
}

// Publish sends a message to the subscribers on all nodes. tenure identifies the active's current
// tenure; see [Hub.WaitMessagesAfter].
func (h *Hub) Publish(tenure string, m *Message) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.mu.recent.setTenure(tenure)
	h.mu.recent.add(m)
	h.deliver(m)
}

// CountReceivers returns the number of subscribers on all nodes that would receive m. As in Redis,
// its cost grows with the patterns but not with the channels.
func (h *Hub) CountReceivers(m *Message) int {
	h.mu.Lock()
	defer h.mu.Unlock()
	n := len(h.mu.listeners[m.Kind][string(m.Channel)])
	for pattern, all := range h.mu.listeners[Pattern] {
		if m.matches(pattern) {
			n += len(all)
		}
	}
	for _, t := range h.mu.elsewhere {
		n += t.countReceivers(m)
	}
	return n
}

// Deliver passes messages from another node to this node's subscribers.
func (h *Hub) Deliver(list []*Message) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, m := range list {
		h.deliver(m)
	}
}

func (h *Hub) deliver(m *Message) {
	for l := range h.mu.listeners[m.Kind][string(m.Channel)] {
		l.Message(m, nil)
	}
	for pattern, all := range h.mu.listeners[Pattern] {
		if m.matches(pattern) {
			matched := pattern // copy, so that only matching patterns escape to the heap
			for l := range all {
				l.Message(m, &matched)
			}
		}
	}
}

// SubscribedNames returns the sorted channels or patterns that have a subscriber on any node.
func (h *Hub) SubscribedNames(kind Kind) []string {
	h.mu.Lock()
	defer h.mu.Unlock()
	all := map[string]bool{}
	for name := range h.mu.listeners[kind] {
		all[name] = true
	}
	for _, t := range h.mu.elsewhere {
		for name := range t[kind] {
			all[name] = true
		}
	}
	return slices.Sorted(maps.Keys(all))
}

// CountSubscribers returns the number of subscribers of a channel or pattern on all nodes.
func (h *Hub) CountSubscribers(kind Kind, name string) int {
	h.mu.Lock()
	defer h.mu.Unlock()
	n := len(h.mu.listeners[kind][name])
	for _, t := range h.mu.elsewhere {
		n += t[kind][name]
	}
	return n
}
