package forward

import (
	"sync"
	"time"
)

// leavePollInterval is how often the client of a request is checked while the answer is
// outstanding.
const leavePollInterval = 2 * time.Millisecond

// leaveSignal is the state with which a [Link] tells the active that a request's client has left.
type leaveSignal struct {
	mu    sync.Mutex
	sent  bool          // the sending side is closed
	grace time.Duration // see BeginWait
	left  func() bool   // nil unless a request is waiting for its answer
	polls bool
	poll  *time.Timer // created once
}

// BeginWait is called when a request has been sent. Until [Link.EndWait], the link asks left
// whether the client has left: at intervals if poll is set, and at each [Link.CheckClient]. If so,
// it closes its sending side, and the answer can still be read for the time grace.
func (l *Link) BeginWait(left func() bool, poll bool, grace time.Duration) {
	s := &l.leaving
	s.mu.Lock()
	defer s.mu.Unlock()
	switch s.left, s.polls, s.grace = left, poll, grace; {
	case !poll:
	case s.poll == nil:
		s.poll = time.AfterFunc(leavePollInterval, l.CheckClient)
	default:
		s.poll.Reset(leavePollInterval)
	}
}

// CheckClient asks whether the client of the waiting request has left. Any goroutine may call it.
func (l *Link) CheckClient() {
	s := &l.leaving
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case s.left == nil || s.sent:
	case s.left():
		s.sent = true
		_ = l.Conn.SetReadDeadline(time.Now().Add(s.grace)) // fails only if already closed
		l.closeWrite()
	case s.polls:
		s.poll.Reset(leavePollInterval)
	}
}

func (l *Link) closeWrite() {
	if l.channel != nil {
		_ = l.channel.CloseWrite() // never fails
		return
	}
	_ = l.Conn.Close() // a yamux stream stays readable
}

// EndWait is called when the answer has begun to arrive, or never will.
func (l *Link) EndWait() {
	s := &l.leaving
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.left = nil; s.poll != nil {
		s.poll.Stop()
	}
}

// SendClosed reports whether the link has told the active that a client has left. It can then carry
// no further request.
func (l *Link) SendClosed() bool {
	l.leaving.mu.Lock()
	defer l.leaving.mu.Unlock()
	return l.leaving.sent
}
