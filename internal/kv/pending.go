package kv

import (
	"repld/internal/kv/cache"
	"repld/wal"
)

// pendingEntry is the value of a key after the latest in-flight record that changes it.
type pending struct {
	change          // row and value point into that record's payload
	lsn    wal.LSN  // LSN of that record; 0 once invalidated by a Clear
	next   *pending // next entry in the hash chain
}

// pendingIndex is a chained hash table of pending entries, keyed by meta row. Unlike a map, it does
// not copy the key, and it reuses the hash that the write has already computed.
type pendings struct {
	chains []*pending // len(chains) >= n
	n      int
}

// The minimum number of chains, and the maximum that an empty table retains.
const (
	leastChains = 256
	keepChains  = 8192
)

func newPendings() pendings { return pendings{chains: make([]*pending, leastChains)} }

func (s *pendings) chain(h cache.Hash) **pending { return &s.chains[h.Index(len(s.chains))] }

// get returns the entry for row, or nil if no record in flight changes it.
func (s *pendings) get(row []byte, h cache.Hash) *pending {
	p := *s.chain(h)
	for p != nil && !p.is(row, h) {
		p = p.next
	}
	return p
}

// add inserts p. Its key must not be in the table.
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

// remove deletes p, which must be in the table.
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

// all yields all entries in unspecified order.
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
