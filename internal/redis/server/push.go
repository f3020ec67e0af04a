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
type pushState struct {
	subscriptions [3]map[string]struct{} // by pubsub.Kind
	// Number of push sources, such as subscriptions and tracking.
	count atomic.Int64
	send  func(b []byte) // set when the first source is added
	// pushRequested is set if another connection redirects its invalidations to this one, which has
	// no push source of its own. See requestPush.
	pushRequested atomic.Bool
	pushAccepted  bool // the session has acted on pushRequested
	trackingState

	// After a SUBSCRIBE or a read of a cacheable value, messages are held in pending until the
	// reply has been sent, so that they arrive after it.
	mu              sync.Mutex
	held            bool
	pending         []byte
	atReplyBoundary bool // all output so far went through the queue and ends with a complete reply
}

var _ pubsub.Subscriber = (*Session)(nil)

// Message implements pubsub.Subscriber.
func (s *Session) Message(m *pubsub.Message, pattern *string) {
	s.pushOrClose(m.Encode(int(s.info.Proto.Load()), pattern))
}

// maxPendingPushBytes limits the messages that are held for a connection until its reply is sent.
// It is what the output queue accepts at once.
const maxPendingPushBytes = 32 << 20

// pushOrClose pushes b, and closes a connection that has held its messages for too long.
func (s *Session) pushOrClose(b []byte) {
	if s.pushes.push(b); s.pushes.pendingBytes() > maxPendingPushBytes {
		s.info.Close()
	}
}

// MessagesLost implements pubsub.Subscriber.
func (s *Session) MessagesLost() { s.info.Close() }

// push sends b, or holds it until the reply in progress has been sent. It drops b if the session no
// longer accepts push messages.
func (l *pushState) push(b []byte) {
	l.mu.Lock()
	defer l.mu.Unlock()
	switch {
	case l.count.Load() == 0 && !l.pushRequested.Load():
	case l.held || l.count.Load() == 0:
		l.pending = append(l.pending, b...)
	default:
		l.send(b)
	}
}

// pushBeforeReply sends b now if push would hold it, unless that could split a reply.
func (l *pushState) pushBeforeReply(b []byte) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.held && l.atReplyBoundary && l.count.Load() > 0 {
		l.send(b)
	}
}

// holdAll is like hold, but also disables pushBeforeReply.
func (l *pushState) holdAll() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.held, l.atReplyBoundary = true, false
}

// AcceptsPush reports whether other goroutines may send messages to the connection.
func (s *Session) AcceptsPush() bool { return s.pushes.count.Load() > 0 }

// subscribed reports whether the session has any subscription.
func (s *Session) subscribed() bool { return s.info.Subscribed() }

// addPushSource must be called before a source of push messages can see the session. Call
// removeSource when that source ends.
func (s *Session) addPushSource() {
	l := &s.pushes
	if l.send == nil {
		l.send = s.pusher()
	}
	l.holdAll()
	l.count.Add(1)
}

// requestPush asks the session to start accepting push messages, if it does not already. It is safe
// to call from any goroutine.
func (s *Session) requestPush() {
	if !s.AcceptsPush() && !s.pushes.pushRequested.Swap(true) {
		s.info.Notify()
	}
}

// acceptPushRequest starts accepting push messages if requestPush was called. Messages held
// meanwhile are sent with the next reply, or immediately if none is due.
func (s *Session) acceptPushRequest() {
	if s.HasPushRequest() {
		s.pushes.pushAccepted = true
		s.addPushSource()
	}
}

// HasPushRequest reports whether a requestPush has not been accepted yet.
func (s *Session) HasPushRequest() bool {
	return s.pushes.pushRequested.Load() && !s.pushes.pushAccepted
}

// pendingBytes returns the size of the held messages.
func (l *pushState) pendingBytes() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.pending)
}

// takePending removes the held messages and returns them.
func (l *pushState) takePending() (b []byte) {
	l.mu.Lock()
	defer l.mu.Unlock()
	b, l.pending = l.pending, nil
	return b
}

func (l *pushState) removeSource() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.count.Add(-1)
}

// hold delays push messages until release is called, which happens once the reply has been queued.
func (l *pushState) hold() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.held = true
}

func (l *pushState) release() {
	if l.send == nil {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.held, l.atReplyBoundary = false, true; len(l.pending) > 0 {
		l.send(l.pending)
		l.pending = nil
	}
}

// subscribe adds a subscription to a channel or pattern.
func (s *Session) subscribe(kind pubsub.Kind, name []byte) {
	l := &s.pushes
	if _, ok := l.subscriptions[kind][string(name)]; ok {
		return
	}
	if l.subscriptions[kind] == nil {
		l.subscriptions[kind] = map[string]struct{}{}
	}
	s.srv.watchIsolation()
	s.addPushSource()
	l.subscriptions[kind][string(name)] = struct{}{}
	s.info.Subscriptions[kind].Add(1)
	s.srv.messages.Subscribe(s, kind, string(name))
}

func (s *Session) unsubscribe(kind pubsub.Kind, name string) {
	l := &s.pushes
	if _, ok := l.subscriptions[kind][name]; ok {
		delete(l.subscriptions[kind], name)
		s.srv.messages.Unsubscribe(s, kind, name)
		l.removeSource()
		s.info.Subscriptions[kind].Add(-1)
	}
}

func (s *Session) StopPushes() {
	s.disableTracking()
	s.unmonitor()
	s.dropSubscriptions()
}

func (s *Session) dropSubscriptions() {
	for kind, names := range s.pushes.subscriptions {
		for name := range names {
			s.unsubscribe(pubsub.Kind(kind), name)
		}
	}
}

// allowedWhileSubscribed reports whether a RESP2 subscriber may run cmd. Few commands are allowed,
// because RESP2 replies and messages cannot be told apart.
func allowedWhileSubscribed(cmd *commands.Command) bool {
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
	m.AllGroups = kind == pubsub.Channel && s.srv.opts.Cluster != nil
	s.published = append(s.published, m)
	return s.srv.messages.CountReceivers(m)
}

// sendPublished sends the queued messages. It is called at the end of a batch.
func (s *Session) sendPublished() {
	if len(s.published) == 0 {
		return
	}
	tenure := s.srv.tenure()
	for _, m := range s.published {
		s.srv.messages.Publish(tenure, m)
		if m.AllGroups {
			s.srv.opts.Cluster.Broadcast(m.Channel, m.Payload)
		}
	}
	s.published = nil
}

// tenure identifies this node's current period as the active. Each tenure has its own message
// sequence.
func (s *Server) tenure() string {
	return strconv.FormatUint(uint64(s.opts.Backend.Status().Epoch), 10)
}
