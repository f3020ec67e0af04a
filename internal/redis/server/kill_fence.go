package server

import (
	"context"
	"sync"
	"sync/atomic"
)

// killFence keeps a client's writes from taking effect after the reply to its CLIENT KILL. From the
// kill on, the session submits and forwards nothing. The active cannot be told about a request that
// was already forwarded, so the reply waits for its answer. A killFence is safe for concurrent use.
type killFence struct {
	killed atomic.Bool // checked under the sequencer lock

	mu         sync.Mutex
	forwarding bool
	answered   chan struct{} // nil unless a kill waits
}

// beginForward reports whether a request may be sent. If so, the caller must call endForward.
func (k *killFence) beginForward() bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.killed.Load() {
		return false
	}
	k.forwarding = true
	return true
}

// endForward is called when no request is in flight.
func (k *killFence) endForward() {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.forwarding = false
	if k.answered != nil {
		close(k.answered)
		k.answered = nil
	}
}

// kill returns a channel that is closed when the request in flight ends, or nil if there is none.
func (k *killFence) kill() <-chan struct{} {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.killed.Store(true)
	if k.forwarding && k.answered == nil {
		k.answered = make(chan struct{})
	}
	return k.answered
}

// awaitKilled reports whether each request of the killed clients is answered or fenced within
// Options.ForwardWait (R12). inFlight has the results of [killFence.kill], by client ID.
func (s *Session) awaitKilled(inFlight map[int64]<-chan struct{}) bool {
	if s.submission.seq != nil {
		return true // this node has become the active, and its lock is held
	}
	ctx, cancel := context.WithTimeout(s.srv.ctx, s.srv.opts.ForwardWait)
	defer cancel()
	for id, ended := range inFlight {
		if ended != nil {
			select {
			case <-ended:
			case <-ctx.Done():
				return false
			}
		}
		if s.srv.links.FenceClient(ctx, id) != nil {
			return false
		}
	}
	return true
}
