package pubsub

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"repld/internal/base/membudget"
	"repld/wal"
)

// maxReplayAge is the age up to which an agent gets messages from the backlog. It covers a
// failover. An ordinary client could not read older ones either.
const maxReplayAge = 30 * time.Second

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
	end     uint64 // the cursor that polls must reach to have all that was queued
	ended   bool
	changed chan struct{} // closed when a poll should look again

	// What the next poll reports, once. If its answer is lost, the agent makes another selection.
	gap        bool
	lost       map[Topic]bool
	stale      Stale
	staleBytes int
	prompted   bool
}

// Poll is a result of [Selection.Poll].
type Poll struct {
	Messages []*Message
	Next     Cursor
	Gap      bool    // any subscription may lack messages before these
	Lost     []Topic // these do
	Stale    Stale
	// Applied is 0, or a record up to which this and the earlier polls have all invalidations.
	Applied wal.LSN
}

// Empty reports whether p has nothing but a cursor.
func (p *Poll) Empty() bool { return len(p.Messages)+len(p.Lost) == 0 && !p.Gap && p.Applied == 0 }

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
	if n := len(s.queue); n > 0 {
		s.queue[n-1].endsPoll = true
	}
	return end
}

func (s *Selection) wakeLocked() {
	if s.changed != nil {
		close(s.changed)
		s.changed = nil
	}
}

func (s *Selection) endLocked() {
	s.ended = true
	s.stale, s.staleBytes = Stale{}, 0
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
// queue, and then [ErrSelectionEnded]. A message of more than maxMessage bytes is lost.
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
	for !first && s.isIdleLocked(at) && ctx.Err() == nil {
		h.waitLocked(ctx, &s.changed)
	}
	if s.ended {
		return Poll{}, ErrSelectionEnded
	}
	p, complete := s.takeLocked(maxMessage)
	s.end = max(s.end, p.Next.Next) // so that a later report does not precede these messages
	if complete && h.records.steppedDown {
		s.endLocked()
	}
	return p, nil
}

func (s *Selection) isIdleLocked(at Cursor) bool {
	return len(s.queue)+len(s.lost) == 0 && at.Next >= s.end && !s.gap && !s.prompted &&
		!s.ended && !s.hub.records.steppedDown
}

// takeLocked returns the result of a poll, and whether that has the whole queue.
func (s *Selection) takeLocked(maxMessage int64) (p Poll, complete bool) {
	h := s.hub
	p = Poll{Next: h.cursorLocked(h.mu.recent.end().Next), Gap: s.gap, Stale: s.stale}
	if s.prompted {
		p.Applied = max(wal.LSN(h.records.applied.Load()), 1)
	}
	size, complete := 0, true
	for i, m := range s.queue {
		if int64(len(m.Channel)+len(m.Payload)) > maxMessage {
			for _, t := range m.topics {
				s.loseLocked(t)
			}
		} else {
			size += m.backlogSize()
			p.Messages = append(p.Messages, m.Message)
		}
		if size <= maxPollBytes && !m.endsPoll {
			continue
		}
		p.Next.Next = m.number + 1
		if complete = i == len(s.queue)-1; !complete {
			p.Next.LSN = s.queue[i+1].sentUpTo
		}
		break
	}
	p.Lost = slices.Collect(maps.Keys(s.lost))
	s.gap, s.lost, s.prompted = false, nil, false
	s.stale, s.staleBytes = Stale{}, 0
	s.chargeLocked()
	return p, complete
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
		if ctx.Err() != nil {
			break
		}
		if by := topics.matching(Topic{e.Kind, string(e.Channel)}); by != nil {
			matched = append(matched, selected{entry: e, number: from + uint64(i), topics: by})
			size += e.backlogSize()
		}
	}

	h.mu.Lock()
	defer h.mu.Unlock()
	s.gap = s.gap || ctx.Err() != nil
	if !s.ended && !s.gap {
		s.queue = append(matched, s.queue...)
		s.bytes += size
		s.chargeLocked()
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
	return slices.DeleteFunc(channels, func(c Topic) bool { return topics.matching(c) == nil })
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

// matching returns the subscriptions that receive a channel.
func (s subscribed) matching(channel Topic) (list []Topic) {
	if s.channels[channel] {
		list = append(list, channel)
	}
	for _, pattern := range s.patterns {
		if channel.Kind == Channel && matchesPattern(pattern, []byte(channel.Name)) {
			list = append(list, Topic{Pattern, pattern})
		}
	}
	return list
}
