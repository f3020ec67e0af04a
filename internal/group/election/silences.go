package election

import (
	"sync"
	"time"

	"repld/failover"
)

// A link that loses many packets works at most moments, but not for a whole failover (R34).
const (
	unsteadySilences = 3
	unsteadyWindow   = 30 * time.Second // in which they have begun
	steadyAfter      = 10 * time.Second // since the last one
)

// silences holds the last times at which the present process of a peer fell silent, oldest first.
type silences struct {
	mu sync.Mutex
	at [unsteadySilences]time.Time
}

func (s *silences) record(m failover.Suspected) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if m.Proof || m.Unseen {
		clear(s.at[:])
		return
	}
	copy(s.at[:], s.at[1:])
	s.at[unsteadySilences-1] = time.Now()
}

func (s *silences) frequent() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return time.Since(s.at[0]) < unsteadyWindow && time.Since(s.at[unsteadySilences-1]) < steadyAfter
}

// Unsteady reports whether a peer has lately been suspected again and again.
func (v *Voter) Unsteady(peer string) bool { return v.peerStates.of(peer).silences.frequent() }
