package pubsub

import (
	"maps"
	"slices"
	"sync"

	"repld/internal/redis/glob"
)

// Kind is what listeners name.
type Kind uint8

const (
	Channel Kind = iota
	Pattern      // of the names of channels
	Shard        // channels apart from the others, for clients that expect a cluster
	kinds
)

// Listener is who gets messages. Message must not wait, and must not call the Hub.
type Listener interface {
	Message(m *Message, pattern *string)
}

// Hub knows the listeners of one node.
type Hub struct {
	mu struct {
		sync.Mutex
		listeners [kinds]map[string]map[Listener]struct{}
		changed   chan struct{} // closed at the next change of listeners
		elsewhere map[string]Table
		recent    recent
	}
}

// Subscribe has l get the messages of a name; false if it does already.
func (h *Hub) Subscribe(l Listener, kind Kind, name string) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.mu.listeners[kind] == nil {
		h.mu.listeners[kind] = map[string]map[Listener]struct{}{}
	}
	all := h.mu.listeners[kind]
	if _, ok := all[name][l]; ok {
		return false
	}
	if all[name] == nil {
		all[name] = map[Listener]struct{}{}
	}
	all[name][l] = struct{}{}
	h.touch()
	return true
}

// Unsubscribe ends that.
func (h *Hub) Unsubscribe(l Listener, kind Kind, name string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	all := h.mu.listeners[kind]
	if delete(all[name], l); len(all[name]) == 0 {
		delete(all, name)
	}
	h.touch()
}

func (h *Hub) touch() {
	if h.mu.changed != nil {
		close(h.mu.changed)
		h.mu.changed = nil
	}
}

// Publish gives a message to all listeners, here and elsewhere, and returns how many there are.
//
// tenure is that of the active: see After.
func (h *Hub) Publish(tenure string, m *Message) int {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.mu.recent.begin(tenure)
	h.mu.recent.add(m)
	n := h.deliver(m)
	for _, t := range h.mu.elsewhere {
		n += t.listeners(m)
	}
	return n
}

// Audience is how many would get a message.
func (h *Hub) Audience(m *Message) int {
	h.mu.Lock()
	defer h.mu.Unlock()
	n := h.table().listeners(m)
	for _, t := range h.mu.elsewhere {
		n += t.listeners(m)
	}
	return n
}

// Deliver gives the listeners of this node messages that came from another one.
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
			matched := pattern // only this one escapes
			for l := range all {
				l.Message(m, &matched)
				n++
			}
		}
	}
	return n
}

// Table says how many listen to each name, by kind.
type Table [kinds]map[string]int

func (t Table) listeners(m *Message) int {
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

func (h *Hub) table() Table {
	var t Table
	for kind, names := range h.mu.listeners {
		t[kind] = make(map[string]int, len(names))
		for name, all := range names {
			t[kind][name] = len(all)
		}
	}
	return t
}

// Listening is the table of this node. changed is closed when it is out of date.
func (h *Hub) Listening() (t Table, changed <-chan struct{}) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.mu.changed == nil {
		h.mu.changed = make(chan struct{})
	}
	return h.table(), h.mu.changed
}

// Elsewhere takes the table of another node; an empty one forgets the node.
func (h *Hub) Elsewhere(node string, t Table) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.mu.elsewhere == nil {
		h.mu.elsewhere = map[string]Table{}
	}
	if h.mu.elsewhere[node] = t; len(t[Channel])+len(t[Pattern])+len(t[Shard]) == 0 {
		delete(h.mu.elsewhere, node)
	}
}

// Names are those that anybody listens to, on any node, in their order.
func (h *Hub) Names(kind Kind) []string {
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

// Count is how many listen to a name, on all nodes.
func (h *Hub) Count(kind Kind, name string) int {
	h.mu.Lock()
	defer h.mu.Unlock()
	n := len(h.mu.listeners[kind][name])
	for _, t := range h.mu.elsewhere {
		n += t[kind][name]
	}
	return n
}
