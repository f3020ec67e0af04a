package pubsub

// This file has what the active knows about the subscribers on standbys.

// Link identifies a standby's link on the active.
type Link int64

// Topic is a channel, pattern or shard channel.
type Topic struct {
	Kind Kind
	Name string
}

// Count is the number of subscribers of a topic on one node.
type Count struct {
	Topic
	Subscribers int
}

// counts holds the number of subscribers of each topic that has some.
type counts [numKinds]map[string]int

func (t *counts) set(list []Count) {
	for _, c := range list {
		switch {
		case c.Subscribers == 0:
			delete(t[c.Kind], c.Name)
		case t[c.Kind] == nil:
			t[c.Kind] = map[string]int{c.Name: c.Subscribers}
		default:
			t[c.Kind][c.Name] = c.Subscribers
		}
	}
}

func (t *counts) countReceivers(m *Message) int {
	n := t[m.Kind][string(m.Channel)]
	for pattern, count := range t[Pattern] {
		if m.matches(pattern) {
			n += count
		}
	}
	return n
}

// UpdateRemoteCounts stores some of the counts of a link. It returns the cursor after the messages
// that were published before.
func (h *Hub) UpdateRemoteCounts(link Link, tenure string, list []Count) Cursor {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.countsOfLocked(link).set(list)
	h.mu.recent.setTenure(tenure)
	return h.mu.recent.end()
}

// ReplaceRemoteCounts stores all counts of a link.
func (h *Hub) ReplaceRemoteCounts(link Link, list []Count) {
	h.mu.Lock()
	defer h.mu.Unlock()
	delete(h.mu.elsewhere, link)
	h.countsOfLocked(link).set(list)
}

func (h *Hub) countsOfLocked(link Link) *counts {
	if h.mu.elsewhere == nil {
		h.mu.elsewhere = map[Link]*counts{}
	}
	if h.mu.elsewhere[link] == nil {
		h.mu.elsewhere[link] = &counts{}
	}
	return h.mu.elsewhere[link]
}

// RemoveLink forgets the counts of a closed link, and the messages that were kept for it.
func (h *Hub) RemoveLink(link Link) {
	h.mu.Lock()
	defer h.mu.Unlock()
	delete(h.mu.elsewhere, link)
	delete(h.mu.recent.readers, link)
	h.mu.recent.trim()
}
