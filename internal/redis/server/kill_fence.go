package server

import (
	"sync"
	"sync/atomic"
	"time"
)

// killFence keeps a client's writes from taking effect after the reply to its CLIENT KILL. From the
// kill on, the session submits and forwards nothing. The active cannot be told about a request that
// was already forwarded, so the reply waits for its answer. A killFence is safe for concurrent use.
type killFence struct {
	killed atomic.Bool // checked under the sequencer lock
	lost   atomic.Bool // since the kill, a request has ended with an unknown outcome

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

// giveUp is called before endForward if the request may still take effect.
func (k *killFence) giveUp() { k.lost.Store(k.killed.Load()) }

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

// awaitKilled waits for the requests of killed sessions, for at most Options.ForwardWait (R12). It
// returns false if one may still take effect.
func (s *Session) awaitKilled(requests map[*killFence]<-chan struct{}) bool {
	if s.submission.seq != nil {
		return true // this node has become the active, and its lock is held
	}
	late := time.After(s.srv.opts.ForwardWait)
	for fence, ended := range requests {
		select {
		case <-ended:
			if fence.lost.Load() {
				return false
			}
		case <-late:
			return false
		}
	}
	return true
}
