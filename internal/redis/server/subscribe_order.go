package server

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"repld/internal/redis/commands"
)

// Clients such as go-redis send SUBSCRIBE, do not await its reply, and publish on another
// connection. Redis executes the two in the order of their arrival. Here SUBSCRIBE first leaves the
// event loop, and on a standby waits for the active. A batch that may publish therefore waits for
// the subscriptions that this node has read before it.

// maxSubscribeDelay is how long one subscription can delay publishers. Its client may be stuck.
const maxSubscribeDelay = time.Second

// subscribeQueue holds the subscriptions that were read and are not in effect yet.
type subscribeQueue struct {
	newest atomic.Pointer[pendingSubscribe] // nil if the queue is empty
	mu     struct {
		sync.Mutex
		pending []*pendingSubscribe // oldest first
	}
}

type pendingSubscribe struct {
	cleared chan struct{} // closed when it and all earlier ones have ended

	// Guarded by the queue's mutex.
	ended  bool
	expiry *time.Timer
}

func (q *subscribeQueue) begin() *pendingSubscribe {
	q.mu.Lock()
	defer q.mu.Unlock()
	p := &pendingSubscribe{cleared: make(chan struct{})}
	p.expiry = time.AfterFunc(maxSubscribeDelay, func() { q.end(p) })
	q.mu.pending = append(q.mu.pending, p)
	q.newest.Store(p)
	return p
}

// end may be called more than once.
func (q *subscribeQueue) end(p *pendingSubscribe) {
	q.mu.Lock()
	defer q.mu.Unlock()
	p.ended = true
	p.expiry.Stop()
	for len(q.mu.pending) > 0 && q.mu.pending[0].ended {
		close(q.mu.pending[0].cleared)
		q.mu.pending = q.mu.pending[1:]
	}
	if len(q.mu.pending) == 0 {
		q.mu.pending = nil
		q.newest.Store(nil)
	}
}

// subscribeOrder is the place of a session's batch relative to the [subscribeQueue].
type subscribeOrder struct {
	own   *pendingSubscribe // set if the batch subscribes
	after *pendingSubscribe // set until the batch has waited for it
}

// orderWithSubscribes is called when a batch has been collected. A forwarded one has been ordered
// by its standby.
func (s *Session) orderWithSubscribes() {
	s.endSubscribeOrder()
	q, b := &s.srv.subscribing, &s.batch
	if b.blocking && subscribes(b.entries[0].cmd) && s.accepts(&b.entries[0]) {
		s.order.own = q.begin()
		return
	}
	newest := q.newest.Load()
	if newest != nil && !s.relayed && b.find(len(b.entries), mayPublish) < len(b.entries) {
		s.order.after = newest
	}
}

func mayPublish(e *batchEntry) bool {
	if e.cmd == nil || e.restarts > 0 { // a restarted command has waited already
		return false
	}
	writingScript := e.cmd.RunsScript() && e.cmd.Has(commands.Write)
	return writingScript || e.cmd.Name == "publish" || e.cmd.Name == "spublish"
}

// awaitSubscribes waits for the subscriptions that precede the batch.
func (s *Session) awaitSubscribes(ctx context.Context) {
	select {
	case <-s.order.after.cleared:
	case <-ctx.Done():
	}
	s.order.after = nil
	// The writes of a killed client must not run after those that followed CLIENT KILL.
	s.closing = s.closing || s.info.CloseRequested.Load()
}

// endSubscribeOrder is called when the batch has been executed or dropped.
func (s *Session) endSubscribeOrder() {
	if s.order.own != nil {
		s.srv.subscribing.end(s.order.own)
	}
	s.order = subscribeOrder{}
}
