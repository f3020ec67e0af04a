package kv

import (
	"repld/internal/kv/cache"
	"repld/wal"
)

// pendingEntry is the value of a key after the latest in-flight record that changes it.
type pendingEntry struct {
	change               // row and value point into that record's payload
	lsn    wal.LSN       // LSN of that record; 0 once invalidated by a Clear
	next   *pendingEntry // next entry in the hash chain
}

// pendingIndex is a chained hash table of pending entries, keyed by meta row. Unlike a map, it does
// not copy the key, and it reuses the hash that the write has already computed.
type pendingIndex struct {
	chains []*pendingEntry // len(chains) >= n
	n      int
}

// The minimum number of chains, and the maximum that an empty table retains.
const (
	minChains     = 256
	maxIdleChains = 8192
)

func newPendingIndex() pendingIndex { return pendingIndex{chains: make([]*pendingEntry, minChains)} }

func (s *pendingIndex) chain(h cache.Hash) **pendingEntry { return &s.chains[h.Index(len(s.chains))] }

// get returns the entry for row, or nil if no record in flight changes it.
func (s *pendingIndex) get(row []byte, h cache.Hash) *pendingEntry {
	p := *s.chain(h)
	for p != nil && !p.matchesRow(row, h) {
		p = p.next
	}
	return p
}

// add inserts p. Its key must not be in the table.
func (s *pendingIndex) add(p *pendingEntry) {
	if s.n == len(s.chains) {
		old := *s
		*s = pendingIndex{chains: make([]*pendingEntry, 4*s.n)}
		for q := range old.all {
			s.add(q)
		}
	}
	first := s.chain(p.hash)
	p.next, *first = *first, p
	s.n++
}

// remove deletes p, which must be in the table.
func (s *pendingIndex) remove(p *pendingEntry) {
	at := s.chain(p.hash)
	for *at != p {
		at = &(*at).next
	}
	*at = p.next
	if s.n--; s.n == 0 && len(s.chains) > maxIdleChains {
		*s = newPendingIndex()
	}
}

// all yields all entries in unspecified order.
func (s *pendingIndex) all(yield func(*pendingEntry) bool) {
	for i, left := 0, s.n; left > 0; i++ {
		for next := s.chains[i]; next != nil; left-- {
			p := next
			if next = p.next; !yield(p) { // yield may put p into another chain
				return
			}
		}
	}
}
