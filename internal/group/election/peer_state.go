package election

import (
	"crypto/rand"
	"sync"
	"sync/atomic"
	"time"

	"repld/failover"
)

// stateSequencer numbers this process's heartbeats in the order in which their state was read, so
// that peers can identify the newest one ([failover.Beat.OlderThan]).
type stateSequencer struct {
	sync.Mutex
	wall func() time.Time
	run  string
	seq  uint64
}

func newStateSequencer(wall func() time.Time) *stateSequencer {
	return &stateSequencer{wall: wall, run: rand.Text()}
}

func (s *stateSequencer) next(self func() failover.Self) failover.Beat {
	s.Lock()
	defer s.Unlock()
	b := self().Beat
	s.seq++
	b.Run, b.No, b.At = s.run, s.seq, s.wall().UnixNano()
	return b
}

// peerStates holds the newest heartbeat of each peer.
type peerStates struct {
	peers sync.Map // name → *peerState
}

type peerState struct {
	// Held while a heartbeat is handled.
	sync.Mutex
	beat     atomic.Pointer[failover.Beat] // nil: none
	answered atomic.Int64                  // when the last heartbeat that it answered was sent
	refused  atomic.Int64                  // when a dial last showed that its process had ended
	silences silences

	roundTrips roundTrips
	inTime     atomic.Int64 // when its last answer arrived that was in time for the lease
}

func (t *peerStates) of(peer string) *peerState {
	p, known := t.peers.Load(peer)
	if !known {
		p, _ = t.peers.LoadOrStore(peer, new(peerState))
	}
	return p.(*peerState)
}

// update passes b to handle unless a newer heartbeat has already arrived. Calls for one peer are
// serialized. It returns the newest heartbeat, on which the response to b must be based.
func (t *peerStates) update(b failover.Beat, handle func(failover.Beat)) failover.Beat {
	w := t.of(b.Node)
	w.Lock()
	defer w.Unlock()
	if last := w.beat.Load(); last != nil && b.OlderThan(*last) {
		return *last
	}
	w.beat.Store(&b)
	handle(b)
	return b
}

// last returns the newest heartbeat of a peer, or false if there is none.
func (t *peerStates) last(peer string) (b failover.Beat, ok bool) {
	if p, here := t.peers.Load(peer); here {
		if last := p.(*peerState).beat.Load(); last != nil {
			return *last, true
		}
	}
	return b, false
}
