// Package hotkeys finds the most frequent keys in a stream of accesses, in bounded memory.
//
// It uses the algorithm of Misra and Gries. Each access raises the weight of its key in a table.
// If the table has no room for the key, all weights fall by one instead, and the keys that reach
// zero leave. No count is too high, and none is too low by more than the number of such rounds.
package hotkeys

import (
	"cmp"
	"hash/maphash"
	"slices"
	"sync"
)

const (
	stripes       = 16 // tables, each with its own lock
	keysPerStripe = 256
	maxNameBytes  = 256
)

// Key identifies a key. It keeps only the start of a long name.
type Key struct {
	Database  int
	Name      string
	Truncated bool
	hash      uint64 // of the database and the whole name
}

// Count is the number of accesses to a key.
type Count struct {
	Key
	Reads, Writes int64
}

// Result describes the accesses so far.
type Result struct {
	Accesses int64   // to all keys
	MaxError int64   // by how much a count may be too low
	Keys     []Count // the most frequent first
}

// Counter counts accesses. It is safe for concurrent use.
type Counter struct {
	seed    maphash.Seed
	stripes [stripes]stripe
}

type stripe struct {
	sync.Mutex
	entries          []entry
	index            map[uint64]int // from Key.hash to the position in entries
	accesses, rounds int64
}

type entry struct {
	Count
	weight int64
}

// New returns an empty Counter.
func New() *Counter {
	c := &Counter{seed: maphash.MakeSeed()}
	for i := range c.stripes {
		c.stripes[i].index = map[uint64]int{}
	}
	return c
}

// Key returns the argument of [Counter.Add] for a name, which it copies.
func (c *Counter) Key(database int, name []byte) Key {
	return Key{
		Database:  database,
		Name:      string(name[:min(len(name), maxNameBytes)]),
		Truncated: len(name) > maxNameBytes,
		hash:      maphash.Bytes(c.seed, name) + uint64(database),
	}
}

// Add counts one access.
func (c *Counter) Add(k Key, write bool) {
	s := &c.stripes[k.hash%stripes]
	s.Lock()
	defer s.Unlock()
	s.accesses++
	i, known := s.index[k.hash]
	if !known && len(s.entries) == keysPerStripe {
		s.lowerWeightsLocked()
		return
	}
	if !known {
		i = len(s.entries)
		s.index[k.hash] = i
		s.entries = append(s.entries, entry{Count: Count{Key: k}})
	}
	e := &s.entries[i]
	e.weight++
	if write {
		e.Writes++
	} else {
		e.Reads++
	}
}

func (s *stripe) lowerWeightsLocked() {
	s.rounds++
	s.entries = slices.DeleteFunc(s.entries, func(e entry) bool { return e.weight == 1 })
	clear(s.index)
	for i := range s.entries {
		s.entries[i].weight--
		s.index[s.entries[i].hash] = i
	}
}

// Top returns up to n keys. It omits those whose count is within the error, since any other key
// may be as frequent.
func (c *Counter) Top(n int) (r Result) {
	for i := range c.stripes {
		s := &c.stripes[i]
		s.Lock()
		r.Accesses += s.accesses
		r.MaxError = max(r.MaxError, s.rounds)
		for _, e := range s.entries {
			r.Keys = append(r.Keys, e.Count)
		}
		s.Unlock()
	}
	r.Keys = slices.DeleteFunc(r.Keys, func(k Count) bool { return k.Reads+k.Writes <= r.MaxError })
	slices.SortFunc(r.Keys, func(a, b Count) int {
		return cmp.Or(cmp.Compare(b.Reads+b.Writes, a.Reads+a.Writes),
			cmp.Compare(a.Name, b.Name), cmp.Compare(a.Database, b.Database))
	})
	r.Keys = r.Keys[:min(n, len(r.Keys))]
	return r
}
