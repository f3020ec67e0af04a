package server

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"repld/internal/redis/commands"
	"repld/internal/redis/pubsub"
)

// Clients such as go-redis send SUBSCRIBE, do not await its reply, and publish on another
// connection. Redis executes the two in the order of their arrival. Here SUBSCRIBE first leaves the
// event loop, and on a standby or an agent waits for the active. A batch that may publish therefore
// waits for the subscriptions that this node has read before it. So does any batch that is
// forwarded, because it may lead to a message from another machine, as a task of Celery does.
//
// The node may not even have read the SUBSCRIBE. A message that would reach nobody therefore also
// waits for the other event loops, for the [arrivals] of subscribers, and for the next command of
// the connections that are new, or have only sent a handshake. Doing so for every message would
// slow down all publishers.

// How long one connection can delay publishers. Its client may be stuck or idle.
const (
	maxSubscribeDelay = time.Second
	maxArrivalDelay   = 100 * time.Millisecond
	maxHandshakeDelay = 10 * time.Millisecond
	maxLoopDelay      = 100 * time.Millisecond
)

// waitBudget limits the waits that no subscription follows to a twentieth of the time. Some
// applications connect for each request, and many publish to nobody.
type waitBudget struct{ emptyUntil atomic.Int64 } // Unix nanoseconds

const (
	waitBudgetShare = 20
	waitBudgetBurst = 10 * maxHandshakeDelay
	// leavingLoopCost stands for the move to a goroutine, which even the shortest wait needs.
	leavingLoopCost = 20 * time.Microsecond
)

func (b *waitBudget) allows() bool { return time.Now().UnixNano() >= b.emptyUntil.Load() }

func (b *waitBudget) spend(d time.Duration) {
	now, span := time.Now().UnixNano(), int64(waitBudgetShare*waitBudgetBurst)
	b.emptyUntil.Store(min(max(b.emptyUntil.Load(), now-span)+int64(waitBudgetShare*d), now+span))
}

// subscribeQueue holds subscriptions that are expected, and are not in effect yet.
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

func (q *subscribeQueue) begin(limit time.Duration) *pendingSubscribe {
	q.mu.Lock()
	defer q.mu.Unlock()
	p := &pendingSubscribe{cleared: make(chan struct{})}
	p.expiry = time.AfterFunc(limit, func() { q.end(p) })
	q.mu.pending = append(q.mu.pending, p)
	q.newest.Store(p)
	return p
}

// extend replaces the limit of p, unless that has ended.
func (q *subscribeQueue) extend(p *pendingSubscribe, limit time.Duration) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if !p.ended {
		p.expiry.Reset(limit)
	}
}

// end may be called more than once, and with nil.
func (q *subscribeQueue) end(p *pendingSubscribe) {
	if p == nil {
		return
	}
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

// await waits for the subscriptions that are in the queue now.
func (q *subscribeQueue) await(ctx context.Context) {
	if p := q.newest.Load(); p != nil {
		select {
		case <-p.cleared:
		case <-ctx.Done():
		}
	}
}

func (q *subscribeQueue) empty() bool { return q.newest.Load() == nil }

// subscribeOrder orders the batches of one session with the subscriptions of the others.
type subscribeOrder struct {
	srv           *Server
	batch         *batch
	identity      *identity
	input         *commandReader
	subscriptions *subscriptions
	fwd           *forwarder
	relayed       bool // the batches have been ordered by the standby that forwards them

	// In Server.subscribing, while the session executes changes of subscriptions that it has read.
	subscribe     *pendingSubscribe
	subscribed    bool              // one of those has added a subscription
	handshake     *pendingSubscribe // in Server.handshaking, until the next batch
	pastHandshake bool
	arriving      *subscriberInput // once the connection has subscribed

	// What the batch has yet to wait for.
	afterSubscribes, afterHandshakes, afterArrivals, afterLoops, afterStandbys bool
}

// mustWait reports whether the batch needs a call of await.
func (o *subscribeOrder) mustWait() bool { return o.afterSubscribes || o.afterStandbys }

// beginBatch is called when a batch has been collected.
func (o *subscribeOrder) beginBatch() {
	srv, entries := o.srv, o.batch.entries
	o.afterStandbys = srv.messages.Congested() && slices.ContainsFunc(entries, isPublish)
	if o.relayed {
		return
	}
	o.noteChanges()
	o.noteParsed()
	if len(entries) == 0 {
		return
	}
	if !o.pastHandshake {
		srv.handshaking.end(o.handshake)
		o.handshake = nil
		o.pastHandshake = slices.ContainsFunc(entries, endsHandshake)
	}
	// A connection moves from the first queues to the last, so they are read in that order.
	o.afterArrivals = srv.arrivals.inUse() && slices.ContainsFunc(entries, o.mustFollowArrivals) &&
		srv.arrivals.mustWait()
	o.afterHandshakes = !srv.handshaking.empty() && srv.handshakeWaits.allows() &&
		slices.ContainsFunc(entries, o.reachesNobody)
	o.afterLoops = srv.conns.HasSeveralLoops() && slices.ContainsFunc(entries, isPublish) &&
		srv.loopWaits.allows() && slices.ContainsFunc(entries, o.reachesNobody)
	o.afterSubscribes = o.afterHandshakes || o.afterArrivals || o.afterLoops ||
		(!srv.subscribing.empty() && slices.ContainsFunc(entries, o.mustFollowSubscribes))
}

// noteParsed ends the wait for this connection's input once no SUBSCRIBE can be next. A connection
// that has no subscription and uses data is back in its pool, and may return to the event loop.
func (o *subscribeOrder) noteParsed() {
	if o.arriving == nil {
		return
	}
	busy := slices.ContainsFunc(o.batch.entries, func(e batchEntry) bool { return o.fwd.needsActive(e.cmd) })
	switch {
	case busy && !o.subscriptions.client.Subscribed():
		o.arriving.close()
		o.arriving = nil
	case busy, len(o.batch.entries) == 0:
		o.arriving.parsed(busy)
	}
}

// isForwarded reports whether e goes to an active that may not know the latest subscriptions yet.
func (o *subscribeOrder) isForwarded(e batchEntry) bool {
	return o.fwd.mode >= forwardAlways && o.fwd.needsActive(e.cmd) && o.srv.relay.Follows()
}

func (o *subscribeOrder) mustFollowSubscribes(e batchEntry) bool {
	return mayPublish(e) || o.isForwarded(e)
}

func (o *subscribeOrder) mustFollowArrivals(e batchEntry) bool {
	return o.isForwarded(e) || o.reachesNobody(e)
}

// holdUntilReported lets the forwarded commands wait for as long as the session waits for the
// active. [maxSubscribeDelay] is for a client that is stuck.
func (o *subscribeOrder) holdUntilReported() {
	if o.subscribe != nil {
		o.srv.subscribing.extend(o.subscribe, o.srv.opts.ForwardWait)
	}
}

// noteChanges makes publishers wait if the batch subscribes, or if it unsubscribes and a SUBSCRIBE
// may have been read behind it.
func (o *subscribeOrder) noteChanges() {
	entries := o.batch.entries
	if len(entries) != 1 || entries[0].cmd == nil || !changesSubscriptions(entries[0].cmd) {
		o.endChanges()
		return
	}
	cmd := entries[0].cmd
	if !o.identity.authed || o.identity.refuses(cmd, entries[0].args) != "" {
		return
	}
	if o.subscribe == nil && (o.batch.blocking || o.hasMoreInput()) {
		o.subscribe = o.srv.subscribing.begin(maxSubscribeDelay)
	}
	o.subscribed = o.subscribed || o.batch.blocking
}

func (o *subscribeOrder) hasMoreInput() bool {
	return len(o.batch.deferred) > 0 || o.input.buffer.Buffered() > 0
}

// endChanges lets publishers go on. On a standby they also wait for the confirmation, so that
// PUBLISH counts the new subscriptions.
func (o *subscribeOrder) endChanges() {
	p, queue := o.subscribe, &o.srv.subscribing
	if p != nil && o.subscribed && o.subscriptions.queued {
		o.holdUntilReported()
		o.srv.messages.AfterChanges(o.subscriptions, func() { queue.end(p) })
	} else {
		queue.end(p)
	}
	o.subscribe, o.subscribed = nil, false
}

// await waits for the subscriptions that precede the batch, and for standbys that fall behind.
func (o *subscribeOrder) await(ctx context.Context) {
	if o.afterStandbys {
		o.srv.messages.AwaitStandbys(ctx)
	}
	beforeLoops := time.Now()
	if o.afterLoops {
		o.srv.conns.AwaitLoops(beforeLoops.Add(maxLoopDelay))
	}
	start := time.Now()
	if o.afterHandshakes {
		o.srv.handshaking.await(ctx)
	}
	if o.afterArrivals {
		o.srv.arrivals.queue.await(ctx)
	}
	if o.afterSubscribes {
		o.srv.subscribing.await(ctx)
	}
	if o.afterHandshakes && slices.ContainsFunc(o.batch.entries, o.reachesNobody) {
		o.srv.handshakeWaits.spend(time.Since(start))
	}
	if o.afterLoops && slices.ContainsFunc(o.batch.entries, o.reachesNobody) {
		o.srv.loopWaits.spend(start.Sub(beforeLoops) + leavingLoopCost)
	}
	o.afterSubscribes, o.afterHandshakes, o.afterArrivals = false, false, false
	o.afterLoops, o.afterStandbys = false, false
}

// endBatch is called when the batch has been executed, before its replies are sent.
func (o *subscribeOrder) endBatch() {
	if o.subscribe != nil && !o.hasMoreInput() {
		o.endChanges()
	}
	o.srv.handshaking.end(o.handshake)
	o.handshake = nil
	o.expectSubscribe()
}

// expectSubscribe lets publishers wait for the next command, if the connection is still new.
func (o *subscribeOrder) expectSubscribe() {
	if !o.pastHandshake && o.identity.authed && !o.relayed {
		o.handshake = o.srv.handshaking.begin(maxHandshakeDelay)
	}
}

func (o *subscribeOrder) leaveQueues() {
	o.srv.subscribing.end(o.subscribe)
	o.srv.handshaking.end(o.handshake)
	o.arriving.close()
	o.subscribe, o.handshake, o.arriving = nil, nil, nil
}

// reachesNobody reports whether e publishes a message that has no subscriber now.
func (o *subscribeOrder) reachesNobody(e batchEntry) bool {
	if !isPublish(e) || !e.cmd.ArityOK(len(e.args)) {
		return false
	}
	m := pubsub.Message{Kind: subscriptionKind(e.cmd.Name), Channel: e.args[1]}
	return o.srv.messages.CountReceivers(&m) == 0
}

func isPublish(e batchEntry) bool { return e.cmd != nil && publishes(e.cmd) }

func mayPublish(e batchEntry) bool {
	if e.cmd == nil || e.restarts > 0 { // a restarted command has waited already
		return false
	}
	return publishes(e.cmd) || (e.cmd.RunsScript() && e.cmd.Has(commands.Write))
}

// endsHandshake reports whether e is more than the setup of a connection. Clients probe for
// features with commands that may be unknown.
func endsHandshake(e batchEntry) bool {
	if e.cmd == nil {
		return false
	}
	switch e.cmd.Full {
	case "hello", "auth", "select", "readonly", "client|setinfo", "client|setname":
		return false
	}
	return true
}
