package certs

import (
	"context"
	"sync"
	"time"
)

// maxHostWait is how long a handshake waits for those of its own host before it may evict one. It
// is limited because valid clients can share the address of a proxy with stalled ones.
const maxHostWait = 4 * handshakeGrace

// hostQueues holds back the further handshakes of a host that has every slot. A busy client may
// begin all its handshakes before it continues the first, and would otherwise evict its own.
type hostQueues struct {
	mu    sync.Mutex
	slots int
	hosts map[string]*hostQueue
}

type hostQueue struct {
	inside chan struct{} // an element for each handshake that has passed in time
	users  int
}

func (q *hostQueues) setSlots(n int) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.slots = n
}

// enter waits until host has fewer handshakes than there are slots, for at most maxHostWait, or
// until ctx ends. The caller must call leave after the handshake.
func (q *hostQueues) enter(ctx context.Context, host string) (leave func()) {
	q.mu.Lock()
	h := q.hosts[host]
	if h == nil {
		h = &hostQueue{inside: make(chan struct{}, q.slots)}
		q.hosts[host] = h
	}
	h.users++
	q.mu.Unlock()
	inside := false
	select {
	case h.inside <- struct{}{}:
		inside = true
	case <-time.After(maxHostWait):
	case <-ctx.Done():
	}
	return func() {
		if inside {
			<-h.inside
		}
		q.mu.Lock()
		defer q.mu.Unlock()
		h.users--
		if h.users == 0 {
			delete(q.hosts, host)
		}
	}
}
