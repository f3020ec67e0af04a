package cache

import "sync/atomic"

// BloomFilter rejects most lookups of missing keys before they reach Pebble, which would search
// every level. Such lookups are common: a job queue makes about six per job, and each new session
// makes one. The filter has no false negatives: every existing key has been added.
//
// Deleted keys stay in the filter, so it is rebuilt once false positives have cost as much as a
// scan of all keys. Writes continue during a rebuild. The scan finds every key that exists
// throughout it, and all other keys are added when they are written.
//
// Only the Sequencer may use it.
type BloomFilter struct {
	MinKeys  int64 // minimum capacity of a filter
	MaxBytes int64 // maximum size of a filter; two exist during a rebuild

	current     filter     // nil if there is no filter yet
	next        filter     // the filter being built; nil if no rebuild is running
	rebuildDone chan error // receives the result of the rebuild
	missed      int64      // false positives since the last rebuild began
}

// filter sets four bits within one word for each key. At four keys per word, the false positive
// rate is 1 in 200.
type filter []uint64

const keysPerWord = 4

func (f filter) locate(h Hash) (word *uint64, bits uint64) {
	return &f[h.Index(len(f))], 1<<(h.tag>>58) | 1<<(h.tag>>52&63) | 1<<(h.tag>>46&63) | 1<<(h.tag>>40&63)
}

func (f filter) add(h Hash) {
	if f != nil {
		word, bits := f.locate(h)
		atomic.OrUint64(word, bits)
	}
}

// DefinitelyAbsent reports whether the key is known not to exist.
func (s *BloomFilter) DefinitelyAbsent(h Hash) bool {
	if s.current == nil {
		return false
	}
	word, bits := s.current.locate(h)
	return *word&bits != bits
}

// Add adds a key. It must be called before the key becomes visible.
func (s *BloomFilter) Add(h Hash) {
	s.current.add(h)
	s.next.add(h)
}

// RecordMiss counts a Pebble lookup of a missing key.
func (s *BloomFilter) RecordMiss() { s.missed++ }

// NeedsMaintenance reports whether Maintain may have work to do.
func (s *BloomFilter) NeedsMaintenance() bool { return s.next != nil || s.missed > s.MinKeys/32 }

// Maintain completes a finished rebuild, or starts one if that is worthwhile for the given number
// of keys. It returns true if it started one; the caller must then Add the keys that walk may not
// see yet. walk runs on its own goroutine.
func (s *BloomFilter) Maintain(keys int64, walk func(found func(Hash)) error) (begun bool) {
	if s.next != nil {
		s.finishRebuild()
		return false
	}
	words := min(max(2*keys, s.MinKeys)/keysPerWord, s.MaxBytes/8)
	if s.missed < keys/2 {
		return false
	}
	if s.missed = 0; words*keysPerWord <= keys {
		s.current = nil // too many keys for MaxBytes
		return false
	}
	next, walked := make(filter, words), make(chan error, 1)
	s.next, s.rebuildDone = next, walked
	go func() { walked <- walk(next.add) }()
	return true
}

// finishRebuild installs the new filter if its rebuild has succeeded. A failure concerns the
// state's files, so the state reports it.
func (s *BloomFilter) finishRebuild() {
	select {
	case err := <-s.rebuildDone:
		if err == nil {
			s.current = s.next
		}
		s.next = nil
	default:
	}
}
