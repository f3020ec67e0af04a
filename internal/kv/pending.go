package kv

import (
	"repld/internal/kv/cache"
	"repld/wal"
)

// pending is what a key holds after the newest record in flight that touches it.
type pending struct {
	change          // its row and value lie in the payload of that record
	lsn    wal.LSN  // of that record; 0 once a Clear made it void
	next   *pending // in the same chain
}

// pendings finds them by their meta rows. Unlike a map it needs no copy of the row, and takes the hash that a write has made already.
type pendings struct {
	chains []*pending // at least n
	n      int
}

// How many chains there are at least, and at most while nothing is in flight.
const (
	leastChains = 256
	keepChains  = 8192
)

func newPendings() pendings { return pendings{chains: make([]*pending, leastChains)} }

func (s *pendings) chain(h cache.Hash) **pending { return &s.chains[h.Index(len(s.chains))] }

// get is nil if no record in flight touches the key.
func (s *pendings) get(row []byte, h cache.Hash) *pending {
	p := *s.chain(h)
	for p != nil && !p.is(row, h) {
		p = p.next
	}
	return p
}

// add takes one whose key is not there.
func (s *pendings) add(p *pending) {
	if s.n == len(s.chains) {
		old := *s
		*s = pendings{chains: make([]*pending, 4*s.n)}
		for q := range old.all {
			s.add(q)
		}
	}
	first := s.chain(p.hash)
	p.next, *first = *first, p
	s.n++
}

// remove takes out one that is there.
func (s *pendings) remove(p *pending) {
	at := s.chain(p.hash)
	for *at != p {
		at = &(*at).next
	}
	*at = p.next
	if s.n--; s.n == 0 && len(s.chains) > keepChains {
		*s = newPendings()
	}
}

// all yields them in no order.
func (s *pendings) all(yield func(*pending) bool) {
	for i, left := 0, s.n; left > 0; i++ {
		for next := s.chains[i]; next != nil; left-- {
			p := next
			if next = p.next; !yield(p) { // yield may put p into another chain
				return
			}
		}
	}
}
