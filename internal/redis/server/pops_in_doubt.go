package server

import (
	"sync"
	"sync/atomic"
	"time"

	"repld/internal/base/sleep"
	"repld/internal/redis/ending"
	"repld/internal/redis/forward"
)

// popsInDoubt counts the forwarded pops whose answer is lost, and whose outcome is being asked for.
// No subscriber is disconnected meanwhile: a worker of Celery would then close all its connections,
// and lose the job that its pop has taken.
type popsInDoubt struct{ count atomic.Int64 }

const (
	// popReadGrace is the time that a worker gets to read its reply after an outage. It may first
	// sleep between the retries of other commands.
	popReadGrace = 10 * time.Second
	popCheck     = 20 * time.Millisecond
)

// add counts a pop until some time after the call of end, or until its reply has expired (R12).
func (p *popsInDoubt) add() (end func(after time.Duration)) {
	p.count.Add(1)
	timer := time.AfterFunc(forward.BlockedReplyKeep, sync.OnceFunc(func() { p.count.Add(-1) }))
	return func(after time.Duration) { timer.Reset(after) }
}

func (p *popsInDoubt) any() bool { return p.count.Load() > 0 }

// closeSubscriber ends a connection that has missed messages. It does not block.
func (p *popsInDoubt) closeSubscriber(end *ending.State) {
	if !p.any() {
		end.Record(ending.MessagesLost)
		return
	}
	go func() {
		for p.any() && sleep.For(end.Context(), popCheck) == nil {
		}
		end.Record(ending.MessagesLost)
	}()
}
