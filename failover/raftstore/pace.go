package raftstore

import (
	"cmp"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"repld/internal/base/doze"
	"repld/internal/base/grid"
)

// isHeartbeat reports whether a request says no more than that its sender leads.
func isHeartbeat(a *raft.AppendEntriesRequest) bool {
	return len(a.Entries) == 0 && a.PrevLogEntry == 0 && a.LeaderCommitIndex == 0
}

// holdFor is how long a request without entries waits. Raft's timeouts cannot be changed while it runs, so a dozing leader still has to be heard, and to hear, twice in each of them. That it repeats
// what is committed can wait: a group dozes long after the last entry.
func (s *Store) holdFor(heartbeat bool) time.Duration {
	switch dozing := s.o.Bell.Dozing(); {
	case dozing && heartbeat:
		return cmp.Or(grid.Until(s.o.Election/2), s.o.Election/3)
	case dozing:
		return 20 * s.o.Election
	case heartbeat:
		return grid.Until(s.o.Election / 12)
	}
	return 0
}

// pace holds heartbeats back for a moment. Raft sends them at random times, and each wakes a thread at both ends; held until the next tick of the process, those of all its groups travel together.
// To raft that is a slower network. None is held while somebody waits for the answers.
type pace struct {
	until func(heartbeat bool) time.Duration
	bell  *doze.Bell
	slow  time.Duration // an answer after which the next heartbeat of a dozing leader would miss its tick

	mu struct {
		sync.Mutex
		waiting int
		hurry   chan struct{} // closed and forgotten when somebody begins to wait; made by hold
	}
}

// hold returns when a request without entries is to be sent.
func (p *pace) hold(heartbeat bool) {
	p.mu.Lock()
	wait := p.until(heartbeat) // under mu: a group that wakes now finds this one held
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

// answered keeps a group awake whose voters are too far apart: one heartbeat in a timeout would cost an election.
func (p *pace) answered(sent time.Time) {
	if time.Since(sent) > p.slow {
		p.bell.Ring()
	}
}

// urge has no heartbeat held until end is called.
func (p *pace) urge() (end func()) {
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
