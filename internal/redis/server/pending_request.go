package server

import (
	"context"
	"sync"
)

// pendingRequest tells CLIENT KILL whether a session is forwarding commands. The active cannot be
// told to drop a request that was already sent, so the reply to the kill waits for its answer.
//
// The session calls begin before it asks whether it may forward, and a kill is recorded before it
// calls done. So the session sees the kill, or the kill sees the request.
//
// A pendingRequest is safe for concurrent use.
type pendingRequest struct {
	mu      sync.Mutex
	pending bool
	ended   chan struct{} // nil unless a kill waits
}

// begin is called before a request may be sent.
func (p *pendingRequest) begin() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.pending = true
}

// end is called when no request is in flight.
func (p *pendingRequest) end() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.pending = false
	if p.ended != nil {
		close(p.ended)
		p.ended = nil
	}
}

// done returns a channel that is closed when the request ends, or nil if there is none.
func (p *pendingRequest) done() <-chan struct{} {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.pending && p.ended == nil {
		p.ended = make(chan struct{})
	}
	return p.ended
}

// awaitKilled reports whether each request of the killed clients is answered or fenced within
// Options.ForwardWait (R12). requests has the results of [pendingRequest.done], by client ID.
func (s *Server) awaitKilled(requests map[int64]<-chan struct{}) bool {
	ctx, cancel := context.WithTimeout(s.ctx, s.opts.ForwardWait)
	defer cancel()
	for id, ended := range requests {
		if ended != nil {
			select {
			case <-ended:
			case <-ctx.Done():
				return false
			}
		}
		if s.links.FenceClient(ctx, id) != nil {
			return false
		}
	}
	return true
}
