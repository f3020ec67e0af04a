package pubsub

import (
	"context"
	"sync/atomic"
	"time"
)

// maxCongestion is how long publishers wait for a standby that fetches nothing (R12).
const maxCongestion = time.Second

// congestion holds publishers back while a standby lacks half of what the backlog can keep for it.
// A burst would otherwise cost all of that standby's subscribers their connections.
type congestion struct {
	current atomic.Pointer[congestedPeriod] // nil if there is none
}

type congestedPeriod struct {
	ended    chan struct{}
	deadline time.Time
}

// set is called with the hub's lock.
func (c *congestion) set(congested bool) {
	switch p := c.current.Load(); {
	case congested && p == nil:
		c.current.Store(&congestedPeriod{make(chan struct{}), time.Now().Add(maxCongestion)})
	case !congested && p != nil:
		c.current.Store(nil)
		close(p.ended)
	}
}

// Congested reports whether publishers should call [Hub.AwaitStandbys]. It takes no lock.
func (h *Hub) Congested() bool {
	p := h.mu.recent.congestion.current.Load()
	return p != nil && time.Now().Before(p.deadline)
}

// AwaitStandbys waits until the standbys have fetched enough messages, for a second at most.
func (h *Hub) AwaitStandbys(ctx context.Context) {
	if p := h.mu.recent.congestion.current.Load(); p != nil {
		select {
		case <-p.ended:
		case <-time.After(time.Until(p.deadline)):
		case <-ctx.Done():
		}
	}
}
