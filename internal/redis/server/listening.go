package server

import (
	"strconv"
	"sync"
	"sync/atomic"

	"repld/internal/redis/commands"
	"repld/internal/redis/pubsub"
)

// listening is the part of a session that is sent what it has not asked for just now: messages to channels, and which of the values that it keeps are old. They come from others, at any time; from the
// first reason on a goroutine has the connection, and all that it sends goes through its queue.
type listening struct {
	names [3]map[string]struct{} // by pubsub.Kind
	count atomic.Int64           // of reasons: all names, and tracking
	send  func(b []byte)         // set with the first
	// Another connection has what it keeps told to this one, which has no reason of its own: see summon.
	summoned atomic.Bool
	joined   bool // the session has heard of that
	tracks

	// Between a SUBSCRIBE, or a read of a value that may be kept, and the sending of the answer the others are held: they come behind it.
	mu    sync.Mutex
	held  bool
	late  []byte
	whole bool // all that was sent went through the queue, and ends with a whole reply
}

var _ pubsub.Listener = (*Session)(nil)

// Message implements pubsub.Listener.
func (s *Session) Message(m *pubsub.Message, pattern *string) {
	s.listening.push(m.Encode(int(s.info.Proto.Load()), pattern))
}

// push sends b, or has it sent behind the answer that is in the making. It does nothing to a session that has no reason to listen any more.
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

// holdAll is hold, and stops pushAhead too.
func (l *listening) holdAll() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.held, l.whole = true, false
}

// listens reports whether others may send to the connection.
func (s *Session) listens() bool { return s.listening.count.Load() > 0 }

// subscribed reports whether it listens to channels.
func (s *Session) subscribed() bool { return s.info.Subscribed() }

// begin is called with a reason to listen, before others know of it; end when it is over.
func (s *Session) beginListening() {
	l := &s.listening
	if l.send == nil {
		l.send = s.pusher()
	}
	l.holdAll()
	l.count.Add(1)
}

// summon has a session listen that is told something for the first time. It may be anybody who calls.
func (s *Session) summon() {
	if !s.listens() && !s.listening.summoned.Swap(true) {
		s.info.Nudge()
	}
}

// join begins to listen, if that was asked for. What was to be told meanwhile goes out with the next answer, or at once.
func (s *Session) join() {
	if s.summonedNow() {
		s.listening.joined = true
		s.beginListening()
	}
}

// summonedNow reports whether join has something to do.
func (s *Session) summonedNow() bool { return s.listening.summoned.Load() && !s.listening.joined }

// behind is how many bytes wait for the session to listen.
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

// hold is called before a name is added, release when the answer is on its way.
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

// listen adds a name.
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

// mayWhileListening: with RESP2 replies and messages look alike, so a listener is answered little else.
func mayWhileListening(cmd *commands.Command) bool {
	switch cmd.Name {
	case "subscribe", "unsubscribe", "psubscribe", "punsubscribe", "ssubscribe", "sunsubscribe", "ping", "quit", "reset":
		return true
	}
	return false
}

// publish has a message sent when all is committed that was executed before it, and returns how many will get it.
func (s *Session) publish(kind pubsub.Kind, channel, payload []byte) int {
	b := append(append(make([]byte, 0, len(channel)+len(payload)), channel...), payload...)
	m := &pubsub.Message{Kind: kind, Channel: b[:len(channel):len(channel)], Payload: b[len(channel):]}
	s.published = append(s.published, m)
	return s.srv.messages.Audience(m)
}

// sendPublished is called at the end of a batch.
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

// tenure names the time for which this node is the active: each has a row of messages of its own.
func (s *Server) tenure() string {
	return strconv.FormatUint(uint64(s.opts.Backend.Status().Epoch), 10)
}
