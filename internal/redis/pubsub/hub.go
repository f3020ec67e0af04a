package pubsub

import (
	"maps"
	"slices"
	"sync"

	"repld/internal/redis/glob"
)

// Kind is the kind of a subscription.
type Kind uint8

const (
	Channel Kind = iota
	Pattern      // glob pattern over channel names
	Shard        // separate channel namespace, for clients that expect Redis Cluster
	numKinds
)

// Subscriber receives messages. Message must not block or call the Hub.
type Subscriber interface {
	Message(m *Message, pattern *string)
}

// Hub tracks the subscribers of one node.
type Hub struct {
	mu struct {
		sync.Mutex
		listeners [numKinds]map[string]map[Subscriber]struct{}
		changed   chan struct{} // closed at the next change of listeners
		// elsewhere holds the subscription counts that other nodes have reported.
		elsewhere map[string]SubscriberCounts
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
	h.notifyChanged()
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
	h.notifyChanged()
}

func (h *Hub) notifyChanged() {
	if h.mu.changed != nil {
		close(h.mu.changed)
		h.mu.changed = nil
	}
}

// Publish sends a message to the subscribers on all nodes and returns their number. tenure
// identifies the active's current tenure; see After.
func (h *Hub) Publish(tenure string, m *Message) int {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.mu.recent.setTenure(tenure)
	h.mu.recent.add(m)
	n := h.deliver(m)
	for _, t := range h.mu.elsewhere {
		n += t.countReceivers(m)
	}
	return n
}

// CountReceivers returns the number of subscribers on all nodes that would receive m.
func (h *Hub) CountReceivers(m *Message) int {
	h.mu.Lock()
	defer h.mu.Unlock()
	n := h.localCounts().countReceivers(m)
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

func (h *Hub) deliver(m *Message) int {
	n := 0
	for l := range h.mu.listeners[m.Kind][string(m.Channel)] {
		l.Message(m, nil)
		n++
	}
	if m.Kind == Shard {
		return n
	}
	for pattern, all := range h.mu.listeners[Pattern] {
		if glob.Match([]byte(pattern), m.Channel, false) {
			matched := pattern // copy, so that only matching patterns escape to the heap
			for l := range all {
				l.Message(m, &matched)
				n++
			}
		}
	}
	return n
}

// SubscriberCounts holds the number of subscribers of each channel or pattern, indexed by Kind.
type SubscriberCounts [numKinds]map[string]int

func (t SubscriberCounts) countReceivers(m *Message) int {
	n := t[m.Kind][string(m.Channel)]
	if m.Kind == Channel {
		for pattern, count := range t[Pattern] {
			if glob.Match([]byte(pattern), m.Channel, false) {
				n += count
			}
		}
	}
	return n
}

func (h *Hub) localCounts() SubscriberCounts {
	var t SubscriberCounts
	for kind, names := range h.mu.listeners {
		t[kind] = make(map[string]int, len(names))
		for name, all := range names {
			t[kind][name] = len(all)
		}
	}
	return t
}

// LocalSubscriptions returns this node's subscription counts, and a channel that is closed when
// they change.
func (h *Hub) LocalSubscriptions() (t SubscriberCounts, changed <-chan struct{}) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.mu.changed == nil {
		h.mu.changed = make(chan struct{})
	}
	return h.localCounts(), h.mu.changed
}

// SetRemoteSubscriptions stores another node's subscription counts. An empty table removes the
// node.
func (h *Hub) SetRemoteSubscriptions(node string, t SubscriberCounts) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.mu.elsewhere == nil {
		h.mu.elsewhere = map[string]SubscriberCounts{}
	}
	if h.mu.elsewhere[node] = t; len(t[Channel])+len(t[Pattern])+len(t[Shard]) == 0 {
		delete(h.mu.elsewhere, node)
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
