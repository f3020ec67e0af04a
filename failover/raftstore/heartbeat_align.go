package raftstore

import (
	"cmp"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"repld/internal/base/aligntick"
	"repld/internal/base/quiesce"
)

// isHeartbeat reports whether a request only asserts its sender's leadership.
func isHeartbeat(a *raft.AppendEntriesRequest) bool {
	return len(a.Entries) == 0 && a.PrevLogEntry == 0 && a.LeaderCommitIndex == 0
}

// sendDelay returns how long to delay a request without entries. Raft's timeouts cannot change at
// run time, so a quiesced leader must still exchange two heartbeats per timeout. Requests that
// repeat the commit index can wait longer, because a group quiesces long after its last entry.
func (s *Store) sendDelay(heartbeat bool) time.Duration {
	switch quiesced := s.o.Bell.Quiesced(); {
	case quiesced && heartbeat:
		return cmp.Or(aligntick.UntilNextTick(s.o.Election/2), s.o.Election/3)
	case quiesced:
		return 20 * s.o.Election
	case heartbeat:
		return aligntick.UntilNextTick(s.o.Election / 12)
	}
	return 0
}

// heartbeatAligner delays heartbeats until the next process-wide tick, so that those of all groups
// travel together. Raft sends them at random times, and each would otherwise wake a thread at both
// ends. Raft sees only a slower network. Nothing is delayed while a caller waits for the replies.
type heartbeatAligner struct {
	delay        func(heartbeat bool) time.Duration
	signal       *quiesce.Signal
	maxRoundTrip time.Duration // above this, a quiesced leader's next heartbeat misses its tick

	mu struct {
		sync.Mutex
		waiting int
		hurry   chan struct{} // created by wait; closed and cleared by suspend
	}
}

// wait blocks until a request without entries may be sent.
func (p *heartbeatAligner) wait(heartbeat bool) {
	p.mu.Lock()
	wait := p.delay(heartbeat) // under mu, so a concurrent wake-up releases this request
	if wait == 0 || p.mu.waiting > 0 {
		p.mu.Unlock()
		return
	}
	if p.mu.hurry == nil {
		p.mu.hurry = make(chan struct{})
	}
	hurry := p.mu.hurry
	p.mu.Unlock()
	t := time.NewTimer(wait)
	defer t.Stop()
	select {
	case <-t.C:
	case <-hurry:
	}
}

// observeRoundTrip keeps the group awake if a reply was slow. A single heartbeat per timeout would
// trigger an election.
func (p *heartbeatAligner) observeRoundTrip(sent time.Time) {
	if time.Since(sent) > p.maxRoundTrip {
		p.signal.Wake()
	}
}

// suspend turns the delay off until end is called.
func (p *heartbeatAligner) suspend() (end func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.mu.waiting++; p.mu.hurry != nil {
		close(p.mu.hurry)
		p.mu.hurry = nil
	}
	return func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		p.mu.waiting--
	}
}
