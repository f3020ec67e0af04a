package server

import (
	"strconv"
	"sync"
	"sync/atomic"

	"repld/internal/redis/commands"
	"repld/internal/redis/pubsub"
)

// pushState is the session state for unsolicited messages, such as pub/sub messages and cache
// invalidations. Other goroutines send these at any time. While the session has a push source, a
// dedicated goroutine serves the connection and all output goes through its queue.
type listening struct {
	names [3]map[string]struct{} // by pubsub.Kind
	count atomic.Int64           // number of push sources, such as subscriptions and tracking
	send  func(b []byte)         // set when the first source is added
	// pushRequested is set if another connection redirects its invalidations to this one, which has
	// no push source of its own. See requestPush.
	summoned atomic.Bool
	joined   bool // the session has acted on pushRequested
	tracks

	// After a SUBSCRIBE or a read of a cacheable value, messages are held in pending until the
	// reply has been sent, so that they arrive after it.
	mu    sync.Mutex
	held  bool
	late  []byte
	whole bool // all output so far went through the queue and ends with a complete reply
}

var _ pubsub.Listener = (*Session)(nil)

// Message implements pubsub.Subscriber.
func (s *Session) Message(m *pubsub.Message, pattern *string) {
	s.listening.push(m.Encode(int(s.info.Proto.Load()), pattern))
}

// push sends b, or holds it until the reply in progress has been sent. It drops b if the session no
// longer accepts push messages.
func (l *listening) push(b []byte) {
	l.mu.Lock()
	defer l.mu.Unlock()
	switch {
	case l.count.Load() == 0 && !l.summoned.Load():
	case l.held || l.count.Load() == 0:
		l.late = append(l.late, b...)
	default:
		l.send(b)
	}
}

// pushAhead sends b now if push would hold it, unless that could split a reply.
func (l *listening) pushAhead(b []byte) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.held && l.whole && l.count.Load() > 0 {
		l.send(b)
	}
}

// holdAll is like hold, but also disables pushAhead.
func (l *listening) holdAll() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.held, l.whole = true, false
}

// acceptsPush reports whether other goroutines may send messages to the connection.
func (s *Session) listens() bool { return s.listening.count.Load() > 0 }

// subscribed reports whether the session has any subscription.
func (s *Session) subscribed() bool { return s.info.Subscribed() }

// addPushSource must be called before a source of push messages can see the session. Call
// removeSource when that source ends.
func (s *Session) beginListening() {
	l := &s.listening
	if l.send == nil {
		l.send = s.pusher()
	}
	l.holdAll()
	l.count.Add(1)
}

// requestPush asks the session to start accepting push messages, if it does not already. It is safe
// to call from any goroutine.
func (s *Session) summon() {
	if !s.listens() && !s.listening.summoned.Swap(true) {
		s.info.Nudge()
	}
}

// acceptPushRequest starts accepting push messages if requestPush was called. Messages held
// meanwhile are sent with the next reply, or immediately if none is due.
func (s *Session) join() {
	if s.summonedNow() {
		s.listening.joined = true
		s.beginListening()
	}
}

// hasPushRequest reports whether a requestPush has not been accepted yet.
func (s *Session) summonedNow() bool { return s.listening.summoned.Load() && !s.listening.joined }

// pendingBytes returns the size of the held messages.
func (l *listening) behind() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.late)
}

func (l *listening) end() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.count.Add(-1)
}

// hold delays push messages until release is called, which happens once the reply has been queued.
func (l *listening) hold() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.held = true
}

func (l *listening) release() {
	if l.send == nil {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.held, l.whole = false, true; len(l.late) > 0 {
		l.send(l.late)
		l.late = nil
	}
}

// subscribe adds a subscription to a channel or pattern.
func (s *Session) listen(kind pubsub.Kind, name []byte) {
	l := &s.listening
	if _, ok := l.names[kind][string(name)]; ok {
		return
	}
	if l.names[kind] == nil {
		l.names[kind] = map[string]struct{}{}
	}
	s.srv.watchContact()
	s.beginListening()
	l.names[kind][string(name)] = struct{}{}
	s.info.Listens[kind].Add(1)
	s.srv.messages.Subscribe(s, kind, string(name))
}

func (s *Session) unlisten(kind pubsub.Kind, name string) {
	l := &s.listening
	if _, ok := l.names[kind][name]; ok {
		delete(l.names[kind], name)
		s.srv.messages.Unsubscribe(s, kind, name)
		l.end()
		s.info.Listens[kind].Add(-1)
	}
}

func (s *Session) unlistenAll() {
	s.untrack()
	s.unmonitor()
	for kind, names := range s.listening.names {
		for name := range names {
			s.unlisten(pubsub.Kind(kind), name)
		}
	}
}

// allowedWhileSubscribed reports whether a RESP2 subscriber may run cmd. Few commands are allowed,
// because RESP2 replies and messages cannot be told apart.
func mayWhileListening(cmd *commands.Command) bool {
	switch cmd.Name {
	case "subscribe", "unsubscribe", "psubscribe", "punsubscribe", "ssubscribe", "sunsubscribe", "ping", "quit", "reset":
		return true
	}
	return false
}

// publish queues a message to be sent once everything executed before it is committed. It returns
// the number of receivers.
func (s *Session) publish(kind pubsub.Kind, channel, payload []byte) int {
	b := append(append(make([]byte, 0, len(channel)+len(payload)), channel...), payload...)
	m := &pubsub.Message{Kind: kind, Channel: b[:len(channel):len(channel)], Payload: b[len(channel):]}
	s.published = append(s.published, m)
	return s.srv.messages.Audience(m)
}

// sendPublished sends the queued messages. It is called at the end of a batch.
func (s *Session) sendPublished() {
	if len(s.published) == 0 {
		return
	}
	tenure := s.srv.tenure()
	for _, m := range s.published {
		s.srv.messages.Publish(tenure, m)
	}
	s.published = nil
}

// tenure identifies this node's current period as the active. Each tenure has its own message
// sequence.
func (s *Server) tenure() string {
	return strconv.FormatUint(uint64(s.opts.Backend.Status().Epoch), 10)
}
