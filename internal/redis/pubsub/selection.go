package pubsub

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"repld/internal/base/membudget"
)

const (
	// maxSelectedBytes limits the queue of a [Selection]. It is what a client's connection holds.
	maxSelectedBytes = 32 << 20
	// maxReplayAge is the age up to which an agent gets messages from the backlog. It covers a
	// failover. An ordinary client could not read older ones either.
	maxReplayAge = 30 * time.Second
)

// ErrSelectionEnded means that a [Selection] has nothing more to return.
var ErrSelectionEnded = errors.New("the link or the tenure of the subscriptions has ended")

// Selection queues the messages that match the subscriptions of one agent. Unlike a standby, an
// agent holds nothing back in the backlog, and nobody waits for it (R40).
type Selection struct {
	hub          *Hub
	link         Link      // has reported the subscriptions
	allowedSince time.Time // its user may have had no right to earlier messages

	polling sync.Mutex // held during a poll

	// Guarded by the Hub's lock.
	started bool       // by the first poll
	queue   []selected // oldest first; those that no cursor has confirmed
	bytes   int
	memory  membudget.Charge
	end     uint64 // the number after the last message that was queued
	gap     bool   // the next poll reports that messages are missing
	ended   bool
	changed chan struct{} // closed when a poll should look again
}

type selected struct {
	entry
	number uint64
}

// Poll is a result of [Selection.Poll].
type Poll struct {
	Messages []*Message
	Next     Cursor
	Gap      bool // matching messages may be missing before these
}

// Select returns the Selection for a link that has reported no counts yet. It charges its queue to
// memory, and ends with [Hub.RemoveLink] or this tenure.
func (h *Hub) Select(link Link, allowedSince time.Time, memory membudget.Charge) *Selection {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.mu.selections == nil {
		h.mu.selections = map[Link]*Selection{}
	}
	s := &Selection{hub: h, link: link, allowedSince: allowedSince, memory: memory, ended: h.records.steppedDown}
	h.mu.selections[link] = s
	return s
}

// UpdateCounts is like [Hub.UpdateRemoteCounts]. The cursor is the one that polls must reach to
// have the matching messages that were published before.
func (s *Selection) UpdateCounts(list []Count) Cursor {
	h := s.hub
	h.mu.Lock()
	defer h.mu.Unlock()
	h.setCountsLocked(s.link, list)
	end := h.mu.recent.end()
	if s.started {
		end.Next = s.end
	}
	return end
}

// selectLocked queues the newest message of the backlog for the agents that subscribe to it.
func (h *Hub) selectLocked() {
	if len(h.mu.selections) == 0 {
		return
	}
	r := &h.mu.recent
	m := selected{r.list[len(r.list)-1], r.end().Next - 1}
	if s := h.mu.topics[m.Kind].Entries()[string(m.Channel)]; s != nil {
		for selection := range s.agents.Entries() {
			selection.addLocked(m)
		}
	}
	for pattern, s := range h.patternsForLocked(m.Message) {
		if s.agents.Len() > 0 && matchesPattern(pattern, m.Channel) {
			for selection := range s.agents.Entries() {
				selection.addLocked(m)
			}
		}
	}
}

func (s *Selection) addLocked(m selected) {
	if !s.started || s.ended || s.end > m.number {
		return
	}
	s.end = m.number + 1
	if s.bytes > maxSelectedBytes {
		s.dropLocked(len(s.queue))
		s.gap = true
	}
	s.queue = append(s.queue, m)
	s.bytes += m.backlogSize()
	s.memory.Set(s.bytes)
	s.wakeLocked()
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
	s.memory.Set(s.bytes)
}

func (s *Selection) wakeLocked() {
	if s.changed != nil {
		close(s.changed)
		s.changed = nil
	}
}

func (s *Selection) endLocked() {
	s.ended = true
	s.dropLocked(len(s.queue))
	s.wakeLocked()
}

// CursorAt is like [Hub.CursorAt], but keeps no messages.
func (s *Selection) CursorAt(since time.Time) Cursor {
	s.hub.mu.Lock()
	defer s.hub.mu.Unlock()
	at, _ := s.hub.cursorAtLocked(since)
	return at
}

// Poll returns the matching messages from a cursor on. If there are none, it waits until ctx is
// done, except in its first call. After this node has stepped down, it returns the rest of the
// queue, and then [ErrSelectionEnded]. A message of more than maxMessage bytes becomes a gap.
func (s *Selection) Poll(ctx context.Context, at Cursor, maxMessage int64) (Poll, error) {
	s.polling.Lock()
	defer s.polling.Unlock()
	first := s.start(ctx, at)
	h := s.hub
	h.mu.Lock()
	defer h.mu.Unlock()
	h.mu.recent.lastPoll = time.Now()
	if !first {
		later := slices.IndexFunc(s.queue, func(m selected) bool { return m.number >= at.Next })
		if later < 0 {
			later = len(s.queue)
		}
		s.dropLocked(later)
	}
	for !first && len(s.queue) == 0 && !s.gap && !s.ended && !h.records.steppedDown && ctx.Err() == nil {
		h.waitLocked(ctx, &s.changed)
	}
	if s.ended {
		return Poll{}, ErrSelectionEnded
	}
	p := Poll{Next: h.cursorLocked(h.mu.recent.end().Next), Gap: s.gap}
	s.gap = false
	size := 0
	for _, m := range s.queue {
		if size > maxPollBytes {
			p.Next.Next, p.Next.LSN = m.number, m.sentUpTo
			return p, nil
		}
		if int64(len(m.Channel)+len(m.Payload)) > maxMessage {
			p.Gap = true
			continue
		}
		size += m.backlogSize()
		p.Messages = append(p.Messages, m.Message)
	}
	if h.records.steppedDown {
		s.endLocked()
	}
	return p, nil
}

// start fills the queue from the backlog, unless it has done so before. It matches the messages
// without the Hub's lock, because that could take long. If ctx ends first, there is a gap.
func (s *Selection) start(ctx context.Context, at Cursor) (first bool) {
	h := s.hub
	h.mu.Lock()
	if s.started || s.ended {
		h.mu.Unlock()
		return false
	}
	r := &h.mu.recent
	end := r.end()
	if !end.Reached(at) {
		at.Next = 0 // of another tenure
	}
	hidden := r.publishedBefore(s.VisibleSince())
	from := max(at.Next, r.first+uint64(hidden))
	recent, topics := slices.Clone(r.list[from-r.first:]), s.topicsLocked()
	s.started, s.end, s.gap = true, end.Next, from != at.Next
	h.mu.Unlock()

	var matched []selected
	size := 0
	for i, e := range recent {
		if ctx.Err() == nil && topics.match(Topic{e.Kind, string(e.Channel)}) {
			matched = append(matched, selected{e, from + uint64(i)})
			size += e.backlogSize()
		}
	}

	h.mu.Lock()
	defer h.mu.Unlock()
	s.gap = s.gap || ctx.Err() != nil
	if !s.ended && !s.gap {
		s.queue = append(matched, s.queue...)
		s.bytes += size
		s.memory.Set(s.bytes)
	}
	return true
}

// VisibleSince returns the time before which the agent may learn nothing about messages (R40).
func (s *Selection) VisibleSince() time.Time {
	if since := time.Now().Add(-maxReplayAge); since.After(s.allowedSince) {
		return since
	}
	return s.allowedSince
}

// Filter removes the channels that match no subscription.
func (s *Selection) Filter(channels []Topic) []Topic {
	s.hub.mu.Lock()
	topics := s.topicsLocked()
	s.hub.mu.Unlock()
	return slices.DeleteFunc(channels, func(c Topic) bool { return !topics.match(c) })
}

// subscribed is a copy of the topics of a [Selection].
type subscribed struct {
	channels map[Topic]bool
	patterns []string
}

func (s *Selection) topicsLocked() subscribed {
	all := subscribed{channels: map[Topic]bool{}}
	if reported := s.hub.mu.elsewhere[s.link]; reported != nil {
		for t := range reported.Entries() {
			if t.Kind == Pattern {
				all.patterns = append(all.patterns, t.Name)
			} else {
				all.channels[t] = true
			}
		}
	}
	return all
}

func (s subscribed) match(channel Topic) bool {
	matches := func(pattern string) bool { return matchesPattern(pattern, []byte(channel.Name)) }
	return s.channels[channel] || (channel.Kind == Channel && slices.ContainsFunc(s.patterns, matches))
}
