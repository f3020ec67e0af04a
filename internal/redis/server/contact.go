package server

import (
	"sync"
	"sync/atomic"
	"time"

	"repld/internal/base/sleep"
	"repld/internal/redis/backend"
	"repld/internal/redis/ending"
	"repld/internal/redis/resp"
	"repld/internal/redis/tracking"
)

// contactInterval is the longest time between two requests for the backend.Contact.
const contactInterval = 100 * time.Millisecond

// isolationWatch notifies clients that wait for updates when the node is cut off from its group,
// because they would take silence to mean that nothing has changed. Cached values are invalidated
// immediately. Subscribers and feed readers get a grace period of Options.ForwardWait, so that they
// stay connected through a failover. So do the clients of the forwarding listener, which are then
// closed so that they can reach another node (R39).
type isolationWatch struct {
	start     sync.Once
	done      sync.WaitGroup
	logLost   atomic.Bool // clients must not cache what they read
	feedStale atomic.Bool // logLost has been set for Options.ForwardWait
	noActive  atomic.Bool // no active has been reachable for as long

	lastActive, lastLog time.Time // owned by checkIsolation
}

var errCutOff = resp.Errorf("MASTERDOWN",
	"this node is cut off from its group and sees no new changes. Continue from the last id on another node")

// watchIsolation starts the isolationWatch when the first client needs it.
func (s *Server) watchIsolation() {
	if node, ok := s.opts.Backend.(backend.ContactReporter); ok {
		s.contact.start.Do(func() {
			s.contact.done.Go(func() { s.runContactWatch(node) })
		})
	}
}

func (s *Server) runContactWatch(node backend.ContactReporter) {
	tick := time.NewTimer(contactInterval)
	defer tick.Stop()
	s.contact.lastActive, s.contact.lastLog = time.Now(), time.Now()
	for {
		contact, wait := node.Contact(), contactInterval
		if contact.Recheck > 0 {
			wait = min(wait, contact.Recheck)
		}
		tick.Reset(wait)
		s.checkIsolation(contact, time.Now())
		select {
		case <-tick.C:
		case <-s.ctx.Done():
			return
		}
	}
}

func (s *Server) checkIsolation(c backend.Contact, now time.Time) {
	w := &s.contact
	if c.Active {
		w.lastActive = now
		w.noActive.Store(false)
	}
	if c.Log {
		w.lastLog = now
	}
	if wasLost := w.logLost.Swap(!c.Log); !c.Log && !wasLost {
		s.invalidateCaches()
	}
	w.feedStale.Store(now.Sub(w.lastLog) > s.opts.ForwardWait)
	if w.feedStale.Load() {
		s.endFeedReads(errCutOff)
	}
	if now.Sub(w.lastActive) > s.opts.ForwardWait {
		w.lastActive = now // a client that resubscribes gets a full grace period
		w.noActive.Store(true)
		s.closeSubscribers()
		for _, session := range s.sessions() {
			session.dismissIfRemote()
		}
	}
}

// invalidateCaches has tracking clients drop all cached values. An invalidation normally follows
// the reply in progress. That reply may now take long, so one more is sent ahead of it.
func (s *Server) invalidateCaches() {
	s.tracking.InvalidateAll()
	all := tracking.NewInvalidation().Encode(3)
	for _, session := range s.sessions() {
		t := &session.tracker
		if t.visibleMode.Load() != 0 && t.redirectID.Load() == 0 && session.info.Proto.Load() == 3 {
			session.pushes.pushBeforeReply(all)
		}
		if target := s.session(t.redirectID.Load()); target != nil && target.pushes.awaitsLease() {
			target.end.Record(ending.MessagesLost) // which also makes the client drop its cache
		}
	}
}

func (s *Server) endFeedReads(why error) {
	for _, session := range s.sessions() {
		if w := session.blocker.wait.Load(); w != nil && w.kind == waitForFeed {
			w.interrupt(why)
		}
	}
}

func (s *Server) closeSubscribers() {
	if s.popsInDoubt.any() {
		return // until the next call
	}
	closed := 0
	for _, session := range s.sessions() {
		if session.info.Subscribed() && session.end.Record(ending.MessagesLost) {
			closed++
		}
	}
	if closed > 0 {
		s.opts.Logger.Warn("subscribers disconnected: no active is reachable", "clients", closed)
	}
}

// dismissGrace is how long a dismissed client still gets answers after its request in flight. That
// is the time to read what it has sent meanwhile.
const dismissGrace = 100 * time.Millisecond

// dismissIfRemote closes a connection of the forwarding listener, because this node reaches no
// active. Behind a load balancer or a DNS name, its client gets to another node only by
// reconnecting (R39). A client of the local socket or of an agent has nowhere else to go.
//
// Its commands are refused first. After a mere close, it could not tell that they had no effect.
// Any goroutine may call it.
func (s *Session) dismissIfRemote() {
	if s.fwd.mode != forwardAsActive || s.srv.agent != nil || s.end.Reason().Has(ending.NoActive) {
		return
	}
	s.end.Record(ending.NoActive)
	s.srv.opts.LogLimiter.Log("no active", "client of the forwarding listener disconnected: no active is reachable")
	go func() {
		if answered := s.fwd.request.done(); answered != nil {
			select {
			case <-answered:
			case <-s.end.Context().Done():
			case <-time.After(2 * s.srv.opts.ForwardWait): // a pop may block without a lease
			}
		}
		if sleep.For(s.end.Context(), dismissGrace) == nil {
			s.end.Record(ending.Drained)
		}
	}()
}
