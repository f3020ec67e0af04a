package pubsub

import (
	"context"
	"crypto/rand"
	"time"

	"repld/internal/base/membudget"
)

// backlog holds the newest messages of one tenure of an active. It fills before any standby polls,
// so that a standby coming from the former active gets all messages since the tenure began.
type backlog struct {
	process  string // random ID of this process, because an epoch can outlive it
	tenure   string
	first    uint64 // sequence number of list[0]
	list     []*Message
	bytes    int
	quota    membudget.Quota
	lastPoll time.Time
	arrived  chan struct{} // closed at the next message
	readers  map[Link]reader

	congestion congestion
}

// reader is the last poll of a link.
type reader struct {
	next   uint64 // the first message that it had not fetched
	polled time.Time
}

const (
	maxBacklogBytes    = 32 << 20
	maxBacklogMessages = 1 << 16
	// maxUnfetchedBytes replaces both limits while a reader has not fetched the oldest message.
	maxUnfetchedBytes = 256 << 20
	// idleBacklogBytes is the size limit when no standby has polled for backlogIdleAfter.
	idleBacklogBytes = 1 << 20
	backlogIdleAfter = 30 * time.Second
	// messageOverhead is the memory that a message uses beyond its channel name and payload.
	messageOverhead = 128
)

// SetBudget charges the messages that are kept for standbys to b, and lowers their limits to fit
// it. b may be nil.
func (h *Hub) SetBudget(b *membudget.Budget) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.mu.recent.quota.Set(0)
	h.mu.recent.quota = b.NewQuota(membudget.MessageBacklog)
}

func (r *backlog) setTenure(tenure string) {
	if r.process == "" {
		r.process = rand.Text()
	}
	if r.tenure != tenure {
		r.tenure, r.first, r.list, r.bytes = tenure, 0, nil, 0
		clear(r.readers)
		r.congestion.set(false)
		r.quota.Set(0)
	}
}

func (r *backlog) name() string { return r.tenure + "-" + r.process }

// end returns the cursor after the newest message.
func (r *backlog) end() Cursor { return Cursor{r.name(), r.first + uint64(len(r.list))} }

func (r *backlog) add(m *Message) {
	r.list = append(r.list, m)
	r.bytes += m.backlogSize()
	r.trim()
	if r.arrived != nil {
		close(r.arrived)
		r.arrived = nil
	}
}

// trim drops the oldest messages until the backlog is within its limits.
func (r *backlog) trim() {
	unfetched := min(maxUnfetchedBytes, r.quota.Limit())
	limit := min(maxBacklogBytes, unfetched/4)
	if time.Since(r.lastPoll) > backlogIdleAfter {
		limit = min(limit, idleBacklogBytes)
	}
	for len(r.list) > 1 && (r.bytes > limit || len(r.list) > maxBacklogMessages) {
		if r.bytes <= unfetched && r.isAwaited(r.first) {
			limit = unfetched
			break
		}
		r.bytes -= r.list[0].backlogSize()
		r.list[0] = nil
		r.list = r.list[1:]
		r.first++
	}
	r.congestion.set(r.bytes > unfetched/2 && r.isAwaited(r.first))
	// The newest message stays whatever its size, and must not keep other clients waiting.
	r.quota.Set(min(r.bytes, limit))
}

// isAwaited reports whether a reader that still polls needs the given message next.
func (r *backlog) isAwaited(number uint64) bool {
	for _, at := range r.readers {
		if at.next == number && time.Since(at.polled) <= backlogIdleAfter {
			return true
		}
	}
	return false
}

// recordPoll notes that a link has all messages before next.
func (r *backlog) recordPoll(link Link, next uint64) {
	if r.readers == nil {
		r.readers = map[Link]reader{}
	}
	r.lastPoll = time.Now()
	r.readers[link] = reader{next, r.lastPoll}
	r.trim()
}

func (m *Message) backlogSize() int { return len(m.Channel) + len(m.Payload) + messageOverhead }

// Cursor is a node's position in the active's message sequence. A node that has not polled yet uses
// the zero value.
type Cursor struct {
	Name string
	Next uint64
}

// Reached reports whether c is at or after another cursor of the same backlog.
func (c Cursor) Reached(other Cursor) bool { return c.Name == other.Name && c.Next >= other.Next }

// Skips reports whether messages are missing between c and a poll that returned n messages and the
// cursor next. In another backlog than that of c, all messages count.
func (c Cursor) Skips(n int, next Cursor) bool {
	if c.Name != next.Name {
		return next.Next != uint64(n)
	}
	return next.Next != c.Next+uint64(n)
}

// maxPollBytes is the approximate maximum size of the messages that one poll returns.
const maxPollBytes = 1 << 20

// WaitMessagesAfter returns the messages after a cursor, and the cursor that follows them. If there
// are none, it waits for some until ctx is done. For the zero cursor it returns only a cursor after
// the newest message. A cursor from another active or another tenure restarts at the oldest
// retained message of this tenure. Later messages are kept for the link until [Hub.RemoveLink].
func (h *Hub) WaitMessagesAfter(ctx context.Context, link Link, tenure string, at Cursor) ([]*Message, Cursor) {
	for {
		list, next, arrived := h.messagesAfter(link, tenure, at)
		if len(list) > 0 || next != at {
			return list, next
		}
		select {
		case <-arrived:
		case <-ctx.Done():
			return nil, at
		}
	}
}

func (h *Hub) messagesAfter(link Link, tenure string, at Cursor) (list []*Message, next Cursor, arrived <-chan struct{}) {
	h.mu.Lock()
	defer h.mu.Unlock()
	r := &h.mu.recent
	r.setTenure(tenure)
	switch end := r.end(); {
	case at.Name == "":
		r.recordPoll(link, end.Next)
		return nil, end, nil
	case !end.Reached(at):
		at.Next = r.first
	}
	from := max(at.Next, r.first)
	r.recordPoll(link, from)
	size := 0
	for _, m := range r.list[from-r.first:] {
		if size > maxPollBytes {
			break
		}
		size += m.backlogSize()
		list = append(list, m)
	}
	if r.arrived == nil {
		r.arrived = make(chan struct{})
	}
	return list, Cursor{r.name(), from + uint64(len(list))}, r.arrived
}
