package server

import (
	"context"
	"sync"
	"sync/atomic"
	"syscall"

	"repld/internal/base/sockio"
)

// Celery sends SUBSCRIBE on one connection, and its task on another without awaiting the reply. On
// a busy machine, the task can be forwarded, and a worker can publish its result, before the
// subscriber's goroutine has even run. A PUBLISH on the active can overtake it likewise.
//
// Before such a batch, the server therefore asks the kernel whether a subscriber's connection has
// input, and waits until that is parsed. The event loop orders the other connections.

// arrivals is the input of subscribers that has arrived, and is not parsed yet.
type arrivals struct {
	queue   subscribeQueue
	open    sync.Once
	sockets *sockio.ReadySet // from the first subscriber on; nil if the system gives none
	count   atomic.Int64     // of the subscribers
	byID    sync.Map         // each *subscriberInput
}

func (a *arrivals) inUse() bool { return a.count.Load() > 0 }

// mustWait queues the input that the kernel holds, and reports whether the queue has any. The
// arrivals must be in use.
func (a *arrivals) mustWait() bool {
	for _, id := range a.sockets.AppendReady(nil) {
		if in, ok := a.byID.Load(id); ok {
			in.(*subscriberInput).noteUnread()
		}
	}
	return !a.queue.empty()
}

// watch returns the input of a session that is about to subscribe, or nil if it cannot be
// watched.
func (a *arrivals) watch(s *Session) *subscriberInput {
	in := &subscriberInput{all: a, id: s.info.ID, socket: s.presence.Socket(), session: s}
	if in.socket == nil {
		return nil
	}
	a.open.Do(func() {
		if a.sockets, _ = sockio.NewReadySet(); a.sockets != nil { // otherwise nobody is watched
			context.AfterFunc(s.srv.ctx, a.sockets.Close)
		}
	})
	if a.sockets == nil || a.sockets.Add(in.socket, in.id) != nil {
		return nil
	}
	s.pushes.keepAccepting() // which keeps it off the event loop, whose reads are not announced
	s.presence.AnnounceReads(in.beforeRead)
	a.byID.Store(in.id, in)
	a.count.Add(1)
	return in
}

// subscriberInput is the part of [arrivals] that belongs to one connection.
type subscriberInput struct {
	all     *arrivals
	id      int64
	socket  syscall.RawConn
	session *Session

	mu     sync.Mutex
	unread *pendingSubscribe // input is in the kernel
	taken  *pendingSubscribe // input is being read or parsed
	// busy is set while the session waits for the active. What follows such a command on the same
	// connection cannot be earlier than the commands of others.
	busy bool
}

func (in *subscriberInput) readable() (yes bool) {
	_ = in.socket.Control(func(fd uintptr) { yes = sockio.Readable(fd) }) // fails only if closed
	return yes
}

func (in *subscriberInput) noteUnread() {
	in.mu.Lock()
	defer in.mu.Unlock()
	if in.unread == nil && !in.busy && in.readable() {
		in.unread = in.all.queue.begin(maxArrivalDelay)
	}
}

func (in *subscriberInput) beforeRead() {
	in.mu.Lock()
	defer in.mu.Unlock()
	in.all.queue.end(in.taken)
	in.taken, in.unread, in.busy = in.unread, nil, false
	if in.taken == nil {
		in.taken = in.all.queue.begin(maxArrivalDelay)
	}
}

// parsed is called when the session has executed all that it has read, or begins to be busy. in may
// be nil.
func (in *subscriberInput) parsed(busy bool) {
	if in == nil {
		return
	}
	in.mu.Lock()
	defer in.mu.Unlock()
	in.all.queue.end(in.taken)
	in.taken, in.busy = nil, busy
	if in.unread != nil && (busy || !in.readable()) {
		in.all.queue.end(in.unread)
		in.unread = nil
	}
}

// close ends the watch. The session calls it, and in may be nil.
func (in *subscriberInput) close() {
	if in != nil {
		in.parsed(true)
		in.all.byID.Delete(in.id)
		in.all.count.Add(-1)
		in.all.sockets.Remove(in.socket)
		in.session.presence.AnnounceReads(nil)
		in.session.pushes.removeSource()
	}
}
