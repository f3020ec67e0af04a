package discovery

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"time"
)

// ErrClosed is the error of [Search.Find] after [Search.Close].
var ErrClosed = errors.New("the search is closed")

// Target is a node that the search has chosen for requests.
type Target struct {
	Addr string
	// Current ends when new requests must go elsewhere. Those in flight may still be answered.
	Current context.Context

	node   *endpoint
	since  time.Time
	retire context.CancelFunc // ends Current
}

// Search follows the active of one group. It is safe for concurrent use.
type Search struct {
	o         Options
	ctx       context.Context // ends with Close
	cancel    context.CancelCauseFunc
	questions sync.WaitGroup

	mu        sync.Mutex // guards the following fields, and the endpoints
	endpoints []*endpoint
	target    *Target
	served    int64         // the highest epoch in which an active has been seen
	highest   int64         // see [highestEpoch]
	raisedAt  time.Time     // when highest has last risen
	doubts    int           // the highest [view.doubt]
	offeredAt time.Time     // since when a better target waits for choiceGrace, or zero
	doubtedAt time.Time     // when a request has last failed
	finders   int           // calls of Find that wait
	running   bool          // questions are being asked
	changed   chan struct{} // closed and replaced by each step
	timer     *time.Timer   // runs the next step
}

// New returns a Search, which asks nothing before the first [Search.Find].
func New(o Options) *Search {
	o.ReplacedGrace = cmp.Or(o.ReplacedGrace, replacedGrace)
	s := &Search{o: o, changed: make(chan struct{})}
	s.ctx, s.cancel = context.WithCancelCause(context.Background())
	for _, addr := range o.Nodes {
		s.endpoints = append(s.endpoints, &endpoint{addr: addr, dial: o.DialNode})
	}
	for _, addr := range o.Sentinels {
		s.endpoints = append(s.endpoints, &endpoint{addr: addr, dial: o.DialSentinel, sentinel: true})
	}
	return s
}

// Close ends the search and the contexts of all its targets, and closes its connections.
func (s *Search) Close() {
	s.mu.Lock()
	s.cancel(ErrClosed)
	if s.timer != nil {
		s.timer.Stop()
	}
	for _, e := range s.endpoints {
		e.disconnect()
	}
	s.mu.Unlock()
	s.questions.Wait()
}

// SetNodes replaces [Options.Nodes].
func (s *Search) SetNodes(addrs []string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.endpoints = slices.DeleteFunc(s.endpoints, func(e *endpoint) bool {
		if e.sentinel || slices.Contains(addrs, e.addr) {
			return false
		}
		if e.current {
			s.retireLocked()
		}
		e.disconnect()
		for node := range e.routes {
			e.giveUpRequests(node, "is no longer listed")
		}
		return true
	})
	for _, addr := range addrs {
		if s.nodeLocked(addr) == nil {
			s.endpoints = append(s.endpoints, &endpoint{addr: addr, dial: s.o.DialNode})
		}
	}
	s.stepLocked()
}

// Announce reports that the node at addr would now give another answer. The search asks it at once,
// and runs for a while.
func (s *Search) Announce(addr string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if e := s.nodeLocked(addr); e != nil {
		e.announced = true
		s.doubtedAt = time.Now()
		s.stepLocked()
	}
}

// nodeLocked returns the endpoint of the node at addr, or nil.
func (s *Search) nodeLocked(addr string) *endpoint {
	for _, e := range s.endpoints {
		if e.addr == addr && !e.sentinel {
			return e
		}
	}
	return nil
}

// Epoch returns the epoch below which the search chooses no node, or 0.
func (s *Search) Epoch() int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.highest
}

// Target returns what [Search.Find] would, or nil if that would wait or fail.
func (s *Search) Target() *Target {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.ctx.Err() != nil {
		return nil
	}
	return s.target
}

// Find returns the target, and waits if there is none. It fails when ctx is done, or when a node
// has returned a [RejectedError] and none answers. The error then joins one for each address.
func (s *Search) Find(ctx context.Context) (*Target, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.target == nil {
		s.finders++
		defer func() { s.finders-- }()
		s.stepLocked()
	}
	for {
		switch {
		case s.ctx.Err() != nil:
			return nil, ErrClosed
		case s.target != nil:
			return s.target, nil
		case s.rejectedLocked():
			return nil, s.obstaclesLocked()
		case ctx.Err() != nil:
			s.doubtedAt = time.Now()
			return nil, s.obstaclesLocked()
		}
		changed := s.changed
		s.mu.Unlock()
		select {
		case <-changed:
		case <-ctx.Done():
		case <-s.ctx.Done():
		}
		s.mu.Lock()
	}
}

// Watcher announces requests to one target, one at a time. While a request is slow, the search
// runs, so that it can give it up; see [Search.Reached].
type Watcher struct {
	count func(n int)
	slow  *time.Timer // nil before the first request
}

// NewWatcher returns a Watcher for t.
func (s *Search) NewWatcher(t *Target) *Watcher {
	return &Watcher{count: func(n int) {
		s.mu.Lock()
		defer s.mu.Unlock()
		t.node.watchers += n
		s.stepLocked()
	}}
}

// Begin is called before a request.
func (w *Watcher) Begin() {
	if w.slow == nil {
		w.slow = time.AfterFunc(slowRequest, func() { w.count(1) })
	} else {
		w.slow.Reset(slowRequest)
	}
}

// End is called after it.
func (w *Watcher) End() {
	if !w.slow.Stop() {
		w.count(-1)
	}
}

// Reached reports that a connection for requests to t has reached the given node. The result ends
// when the requests in flight on that node should be given up. Its cause says why.
func (s *Search) Reached(t *Target, node string) context.Context {
	s.mu.Lock()
	defer s.mu.Unlock()
	e := t.node
	if e.routes == nil {
		e.routes = map[string]*route{}
	}
	r := e.routes[node]
	if r == nil {
		r = &route{}
		r.usable, r.giveUp = context.WithCancelCause(s.ctx)
		e.routes[node] = r
	}
	r.last = nil
	return r.usable
}

// Served reports that a request has succeeded through a node in the given epoch. That shows an
// active, even if the search reaches only standbys, so no lower epoch is ever chosen again.
func (s *Search) Served(epoch int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if epoch > s.served {
		s.served = epoch
		s.stepLocked()
	}
}

// Doubt reports that a request to t was refused, or got no reply. The search then runs for a while.
// The target stays unless the answers show one that is as good.
func (s *Search) Doubt(t *Target) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.doubtedAt = time.Now()
	if t == s.target && s.doubtedAt.Sub(t.since) >= minTurn {
		s.doubts++
		t.node.doubt = s.doubts
	}
	s.stepLocked()
}

// rejectedLocked reports whether waiting is useless. One rejection does not show that: a standby
// may not have received a new user yet.
func (s *Search) rejectedLocked() bool {
	open := func(e *endpoint) bool { return e.contact == awaited || (e.contact == answered && !e.sentinel) }
	rejects := func(e *endpoint) bool { return e.contact == rejected && !e.sentinel }
	return slices.ContainsFunc(s.endpoints, rejects) && !slices.ContainsFunc(s.endpoints, open)
}

func (s *Search) obstaclesLocked() error {
	passedOver := s.highest > s.served && slices.ContainsFunc(s.endpoints, func(e *endpoint) bool {
		return e.contact == answered && e.Active && e.Epoch == s.served
	})
	var errs []error
	for _, e := range s.endpoints {
		errs = append(errs, e.obstacle(s.highest, passedOver && e.Epoch == s.highest))
	}
	return errors.Join(errs...)
}
