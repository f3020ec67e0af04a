package ending

import (
	"context"
	"sync/atomic"
)

// State is the set of reasons for which one connection ends. It is safe for concurrent use once
// [State.Init] has returned.
type State struct {
	// Interrupt, if set, is called when [Start] is first denied. It must wake a connection that
	// waits for input, and must not block. Set it before other goroutines can reach the State.
	Interrupt func()

	reasons atomic.Uint32
	endWait func()
	gone    chan struct{}
	ctx     context.Context
	cancel  context.CancelFunc
}

// Init prepares s for an open connection. When [Wait] is first denied, endWait is called on a
// goroutine of its own. The caller must eventually record [SocketClosed], which releases the
// context that s derives from parent.
func (s *State) Init(parent context.Context, endWait func()) {
	s.endWait = endWait
	s.gone = make(chan struct{})
	s.ctx, s.cancel = context.WithCancel(parent)
}

// Record adds r to the reasons, and ends the waits that r does not allow. It reports whether this
// call is the one that closes the connection, which is the first to deny [Start].
func (s *State) Record(r Reason) (closes bool) {
	before := Reason(s.reasons.Or(uint32(r)))
	closes = before.Allows(Start) && !r.Allows(Start)
	if closes {
		s.cancel()
	}
	if before.Allows(Wait) && !r.Allows(Wait) {
		close(s.gone)
		go s.endWait()
	}
	if closes && s.Interrupt != nil {
		s.Interrupt()
	}
	return closes
}

// Reason returns all that has been recorded.
func (s *State) Reason() Reason { return Reason(s.reasons.Load()) }

// Allows is [Reason.Allows] for all that has been recorded.
func (s *State) Allows(step Step) bool { return s.Reason().Allows(step) }

// Gone returns a channel that is closed once [Wait] is denied.
func (s *State) Gone() <-chan struct{} { return s.gone }

// Context returns a context that ends once [Start] is denied, or its parent ends. Unlike
// [State.Gone], it outlasts a client that has only hung up.
func (s *State) Context() context.Context { return s.ctx }
