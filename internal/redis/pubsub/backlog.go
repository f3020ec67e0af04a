package pubsub

import (
	"context"
	"crypto/rand"
	"time"
)

// backlog holds the newest messages of one tenure of an active. It fills before any standby polls,
// so that a standby coming from the former active gets all messages since the tenure began.
type backlog struct {
	process  string // random ID of this process, because an epoch can outlive it
	tenure   string
	first    uint64 // sequence number of list[0]
	list     []*Message
	bytes    int
	lastPoll time.Time
	arrived  chan struct{} // closed at the next message
}

const (
	maxBacklogBytes    = 32 << 20
	maxBacklogMessages = 1 << 16
	// idleBacklogBytes is the size limit when no standby has polled for backlogIdleAfter.
	idleBacklogBytes = 1 << 20
	backlogIdleAfter = 30 * time.Second
	// messageOverhead is the memory that a message uses beyond its channel name and payload.
	messageOverhead = 128
)

func (r *backlog) setTenure(tenure string) {
	if r.process == "" {
		r.process = rand.Text()
	}
	if r.tenure != tenure {
		r.tenure, r.first, r.list, r.bytes = tenure, 0, nil, 0
	}
}

func (r *backlog) name() string { return r.tenure + "-" + r.process }

func (r *backlog) add(m *Message) {
	r.list = append(r.list, m)
	r.bytes += m.backlogSize()
	limit := maxBacklogBytes
	if time.Since(r.lastPoll) > backlogIdleAfter {
		limit = idleBacklogBytes
	}
	for len(r.list) > 1 && (r.bytes > limit || len(r.list) > maxBacklogMessages) {
		r.bytes -= r.list[0].backlogSize()
		r.list[0] = nil
		r.list = r.list[1:]
		r.first++
	}
	if r.arrived != nil {
		close(r.arrived)
		r.arrived = nil
	}
}

func (m *Message) backlogSize() int { return len(m.Channel) + len(m.Payload) + messageOverhead }

// Cursor is a node's position in the active's message sequence. A node that has not polled yet uses
// the zero value.
type Cursor struct {
	Name string
	Next uint64
}

// maxPollBytes is the approximate maximum size of the messages that one call to After returns.
const maxPollBytes = 1 << 20

// WaitMessagesAfter returns the messages after a cursor, and the cursor that follows them. If there
// are none, it waits for some until ctx is done. For the zero cursor it returns only a cursor after
// the newest message. A cursor from another active or another tenure restarts at the oldest
// retained message of this tenure.
func (h *Hub) WaitMessagesAfter(ctx context.Context, tenure string, at Cursor) ([]*Message, Cursor) {
	for {
		list, next, arrived := h.messagesAfter(tenure, at)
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

func (h *Hub) messagesAfter(tenure string, at Cursor) (list []*Message, next Cursor, arrived <-chan struct{}) {
	h.mu.Lock()
	defer h.mu.Unlock()
	r := &h.mu.recent
	r.setTenure(tenure)
	r.lastPoll = time.Now()
	end := r.first + uint64(len(r.list))
	switch {
	case at.Name == "":
		return nil, Cursor{r.name(), end}, nil
	case at.Name != r.name() || at.Next > end:
		at = Cursor{r.name(), r.first}
	}
	from := max(at.Next, r.first)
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
