package election

import (
	"crypto/rand"
	"sync"
	"sync/atomic"
	"time"

	"repld/failover"
)

// sayer numbers what this process says of itself, in the order in which it became true, so that others can tell the newest word (failover.Beat.OlderThan).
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

// told is the newest word of each peer.
type told struct {
	peers sync.Map // name → *word
}

type word struct {
	sync.Mutex                               // held while somebody takes note of a beat, which may wait for the disk
	beat       atomic.Pointer[failover.Beat] // nil: none
}

// hear has note take b, one beat of a peer after the other, unless a newer one came before. It returns the newest, which is what an answer to b has to go by.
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

// last is the newest beat of a peer, false if there is none.
func (t *told) last(peer string) (b failover.Beat, ok bool) {
	if p, here := t.peers.Load(peer); here {
		if last := p.(*word).beat.Load(); last != nil {
			return *last, true
		}
	}
	return b, false
}
