package election

import (
	"crypto/rand"
	"sync"
	"sync/atomic"
	"time"

	"repld/failover"
)

// stateSequencer numbers this process's heartbeats in the order in which their state was read, so
// that peers can identify the newest one (failover.Heartbeat.OlderThan).
type sayer struct {
	sync.Mutex
	wall func() time.Time
	run  string
	no   uint64
}

func newSayer(wall func() time.Time) *sayer { return &sayer{wall: wall, run: rand.Text()} }

func (s *sayer) say(self func() failover.Self) failover.Beat {
	s.Lock()
	defer s.Unlock()
	b := self().Beat
	s.no++
	b.Run, b.No, b.At = s.run, s.no, s.wall().UnixNano()
	return b
}

// peerStates holds the newest heartbeat of each peer.
type told struct {
	peers sync.Map // name → *peerState
}

type word struct {
	sync.Mutex                               // held while a heartbeat is handled, which may wait for the disk
	beat       atomic.Pointer[failover.Beat] // nil: none
}

// update passes b to handle unless a newer heartbeat has already arrived. Calls for one peer are
// serialized. It returns the newest heartbeat, on which the response to b must be based.
func (t *told) hear(b failover.Beat, note func(failover.Beat)) failover.Beat {
	p, known := t.peers.Load(b.Node)
	if !known {
		p, _ = t.peers.LoadOrStore(b.Node, new(word))
	}
	w := p.(*word)
	w.Lock()
	defer w.Unlock()
	if last := w.beat.Load(); last != nil && b.OlderThan(*last) {
		return *last
	}
	w.beat.Store(&b)
	note(b)
	return b
}

// last returns the newest heartbeat of a peer, or false if there is none.
func (t *told) last(peer string) (b failover.Beat, ok bool) {
	if p, here := t.peers.Load(peer); here {
		if last := p.(*word).beat.Load(); last != nil {
			return *last, true
		}
	}
	return b, false
}
