package store

import "math"

// A state that is being built from the log lacks keys that have existed for a long time. That is
// so on a node that is seeded, and after a start that has found the state far behind its log.

// unknownEnd is the value of [Applier.completeAt] while the log itself is incomplete.
const unknownEnd = math.MaxUint64

// SetLogComplete says whether the log has all that its source had when the copy began. The state is
// complete once it has applied that.
func (s *Store) SetLogComplete(complete bool) {
	if complete {
		s.Applier.completeAt.CompareAndSwap(unknownEnd, uint64(s.Log.Durable().LSN))
	} else {
		s.Applier.completeAt.Store(unknownEnd)
	}
	s.Applier.Kick()
}

// Complete reports whether the state is a whole copy of the data, however stale (R11).
func (s *Store) Complete() bool {
	at := s.Applier.completeAt.Load()
	if at == 0 || at == unknownEnd {
		return at == 0
	}
	// A new active may have removed the end of the log.
	reached := uint64(s.State.Applied().LSN) >= min(at, uint64(s.Log.End().LSN))
	if reached {
		s.Applier.completeAt.CompareAndSwap(at, 0)
	}
	return reached
}

// acceptAsComplete is called when the state is behind on purpose, for a delay or a hold.
func (a *Applier) acceptAsComplete() {
	if at := a.completeAt.Load(); at != unknownEnd {
		a.completeAt.CompareAndSwap(at, 0)
	}
}
