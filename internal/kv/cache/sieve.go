package cache

import "sync/atomic"

// Sieve tells of most keys that are not there that they are not. A job queue asks for half a dozen such keys with each job, and a new session is one, and Pebble looks into every level for it.
//
// It is a Bloom filter whose invariant is that every key which is there has been added. Keys that go stay in it, so it is made anew once it has let enough absent keys through to pay for a walk
// over all. That happens beside the writes: a key that is there from before the walk until after it is found by the walk, and every other one is added as it comes.
// Only the Sequencer may use it.
type Sieve struct {
	Least int64 // keys that a filter has room for
	Limit int64 // bytes of a filter; there are two during a walk

	now    filter     // nil: there is none yet
	next   filter     // that a walk fills; nil: none goes on
	walked chan error // its end
	missed int64      // absent keys that were let through since the last walk began
}

// filter has four bits of one word for a key. With four keys a word it lets one absent key of 200 through.
type filter []uint64

const keysPerWord = 4

func (f filter) of(h Hash) (word *uint64, bits uint64) {
	return &f[h.Index(len(f))], 1<<(h.tag>>58) | 1<<(h.tag>>52&63) | 1<<(h.tag>>46&63) | 1<<(h.tag>>40&63)
}

func (f filter) add(h Hash) {
	if f != nil {
		word, bits := f.of(h)
		atomic.OrUint64(word, bits)
	}
}

// Lacks reports whether a key is surely not there.
func (s *Sieve) Lacks(h Hash) bool {
	if s.now == nil {
		return false
	}
	word, bits := s.now.of(h)
	return *word&bits != bits
}

// Add is told of a key before it comes to be there.
func (s *Sieve) Add(h Hash) {
	s.now.add(h)
	s.next.add(h)
}

// Missed is told when Pebble was asked for a key that is not there.
func (s *Sieve) Missed() { s.missed++ }

// Due reports whether Tend may have something to do.
func (s *Sieve) Due() bool { return s.next != nil || s.missed > s.Least/32 }

// Tend ends a walk that is over, or begins one that is worth it among so many keys. Then it reports true, and the caller is to Add the keys that walk may not find yet. walk runs on a
// goroutine of its own.
func (s *Sieve) Tend(keys int64, walk func(found func(Hash)) error) (begun bool) {
	if s.next != nil {
		s.finish()
		return false
	}
	words := min(max(2*keys, s.Least)/keysPerWord, s.Limit/8)
	if s.missed < keys/2 {
		return false
	}
	if s.missed = 0; words*keysPerWord <= keys {
		s.now = nil // too many for it
		return false
	}
	next, walked := make(filter, words), make(chan error, 1)
	s.next, s.walked = next, walked
	go func() { walked <- walk(next.add) }()
	return true
}

// finish takes the new filter if its walk has ended well. A failure is the state's to report, whose files it is about.
func (s *Sieve) finish() {
	select {
	case err := <-s.walked:
		if err == nil {
			s.now = s.next
		}
		s.next = nil
	default:
	}
}
