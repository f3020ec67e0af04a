package pubsub

import (
	"maps"
	"slices"
)

// This file has what a [Selection] holds until its agent polls.

const (
	// maxSelectedBytes limits the queue of a [Selection]. It is what a client's connection holds.
	maxSelectedBytes = 32 << 20
	// maxStaleBytes limits the changed keys. More of them are reported as a flush.
	maxStaleBytes    = 1 << 20
	staleKeyOverhead = 32
)

type selected struct {
	entry
	number uint64
	topics []Topic // the subscriptions that it has matched
	// endsPoll is set if a report follows it. The agent can then tell from the cursor of a poll
	// whether its messages precede a new subscription.
	endsPoll bool
}

// Stale says which of the values that an agent's clients have cached are out of date.
type Stale struct {
	Keys [][]byte
	All  bool
}

// selectLocked queues the newest message of the backlog for the agents that subscribe to it.
func (h *Hub) selectLocked() {
	if len(h.mu.selections) == 0 {
		return
	}
	r := &h.mu.recent
	m := selected{entry: r.list[len(r.list)-1], number: r.end().Next - 1}
	if s := h.mu.topics[m.Kind].Entries()[string(m.Channel)]; s != nil {
		for selection := range s.agents.Entries() {
			selection.addLocked(m, Topic{m.Kind, string(m.Channel)})
		}
	}
	for pattern, s := range h.patternsForLocked(m.Message) {
		if s.agents.Len() > 0 && matchesPattern(pattern, m.Channel) {
			for selection := range s.agents.Entries() {
				selection.addLocked(m, Topic{Pattern, pattern})
			}
		}
	}
}

// addLocked queues m, which matches the subscription t.
func (s *Selection) addLocked(m selected, t Topic) {
	if !s.started || s.ended || s.lost[t] {
		return
	}
	if n := len(s.queue); n > 0 && s.queue[n-1].number == m.number {
		s.queue[n-1].topics = append(s.queue[n-1].topics, t)
		return
	}
	if s.bytes > maxSelectedBytes {
		s.shedLocked()
	}
	if !s.lost[t] {
		m.topics = []Topic{t}
		s.queue, s.end = append(s.queue, m), m.number+1
		s.bytes += m.backlogSize()
	}
	s.chargeLocked()
	s.wakeLocked()
}

// shedLocked gives up the subscriptions with the most queued bytes, until a quarter of the queue is
// free. The subscribers of quiet channels thus outlast a burst.
func (s *Selection) shedLocked() {
	queued, total := map[Topic]int{}, 0
	for _, m := range s.queue {
		for _, t := range m.topics {
			queued[t] += m.backlogSize()
			total += m.backlogSize()
		}
	}
	byBytes := func(a, b Topic) int { return queued[b] - queued[a] }
	for _, t := range slices.SortedFunc(maps.Keys(queued), byBytes) {
		if total <= maxSelectedBytes/4*3 {
			break
		}
		s.loseLocked(t)
		total -= queued[t]
	}
	kept := s.queue[:0]
	s.bytes = 0
	for _, m := range s.queue {
		if m.topics = slices.DeleteFunc(m.topics, func(t Topic) bool { return s.lost[t] }); len(m.topics) > 0 {
			kept = append(kept, m)
			s.bytes += m.backlogSize()
		}
	}
	clear(s.queue[len(kept):])
	s.queue = kept
}

func (s *Selection) loseLocked(t Topic) {
	if s.lost == nil {
		s.lost = map[Topic]bool{}
	}
	s.lost[t] = true
}

// dropLocked removes the first n messages.
func (s *Selection) dropLocked(n int) {
	for _, m := range s.queue[:n] {
		s.bytes -= m.backlogSize()
	}
	clear(s.queue[:n])
	if s.queue = s.queue[n:]; len(s.queue) == 0 {
		s.queue = nil
	}
	s.chargeLocked()
}

func (s *Selection) chargeLocked() { s.memory.Set(s.bytes + s.staleBytes) }

// Invalidate makes the next poll name keys as changed, or all keys if there are none. It does not
// block, so the applier may call it.
func (s *Selection) Invalidate(keys [][]byte) {
	s.hub.mu.Lock()
	defer s.hub.mu.Unlock()
	if s.ended || s.stale.All {
		return
	}
	for _, key := range keys {
		s.staleBytes += len(key) + staleKeyOverhead
	}
	if len(keys) == 0 || s.staleBytes > maxStaleBytes {
		s.stale, s.staleBytes = Stale{All: true}, 0
	} else {
		for _, key := range keys {
			s.stale.Keys = append(s.stale.Keys, slices.Clone(key))
		}
	}
	s.chargeLocked()
	s.promptLocked()
}

// Prompt makes the next poll return at once.
func (s *Selection) Prompt() {
	s.hub.mu.Lock()
	defer s.hub.mu.Unlock()
	s.promptLocked()
}

func (s *Selection) promptLocked() {
	s.prompted = true
	s.wakeLocked()
}
