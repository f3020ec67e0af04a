package raftstore

import (
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// isHeartbeat reports whether a request says no more than that its sender leads.
func isHeartbeat(a *raft.AppendEntriesRequest) bool {
	return len(a.Entries) == 0 && a.PrevLogEntry == 0 && a.LeaderCommitIndex == 0
}

// pace holds heartbeats back for a moment. Raft sends them at random times, and each wakes a thread at both ends; held until the next tick of the process, those of all its groups travel together.
// To raft that is a slower network. None is held while somebody waits for the answers.
type pace struct {
	until func() time.Duration // the next tick

	mu struct {
		sync.Mutex
		waiting int
		hurry   chan struct{} // closed and forgotten when somebody begins to wait; made by hold
	}
}

// hold returns when a heartbeat is to be sent.
func (p *pace) hold() {
	wait := p.until()
	p.mu.Lock()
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
