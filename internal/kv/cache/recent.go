package cache

import (
	"hash/maphash"
	"math/bits"
	"slices"

	"repld/internal/kv/layout"
)

// Recent remembers of recently used keys what a write has to know about them: whether they are there, and when they expire. Without it every SET
// looks its key up in Pebble's memtables and tables, which costs more than all else that a SET does; with it, most cost a cache miss or two.
//
// It says what a key holds after the newest record that was evaluated, so only the Sequencer may use it, and only for keys that are not in the overlay. Keys are
// known by two seeded hashes of their meta rows, one for the place and 62 bits of the other, which are kept: that two keys meet in both is less likely than an undetected error of the memory.
type Recent struct {
	place, tag maphash.Seed
	buckets    []recentBucket // the first recentSmall of its capacity, until those are too few
	lost       int            // entries that fell out
}

// recentBucket is two neighbouring cache lines of entries, the newest first; 0 is behind the last one. An entry is a word, the tag with a recentKind in its low bits, and for a key that expires a second word that
// says when, in unix milliseconds.
type recentBucket [16]uint64

type recentKind = uint64

const (
	recentAbsent  recentKind = 1
	recentPresent recentKind = 2
	recentExpires recentKind = 3
	recentKinds              = 3 // mask

	recentBucketBytes = 128
	// recentSmall buckets have room for 200,000 keys. Spread over more, as few keys would miss the processor's caches more often, and make every page resident.
	recentSmall = 16 << 10
)

// NewRecent takes at most limit bytes, of which only what is used is resident.
func NewRecent(limit int64) *Recent {
	r := &Recent{place: maphash.MakeSeed(), tag: maphash.MakeSeed()}
	r.buckets = offHeap[recentBucket](r, max(limit/recentBucketBytes, 1))
	r.buckets = slices.Clip(r.buckets)[:min(len(r.buckets), recentSmall)]
	return r
}

// Hash is how one Recent knows a key.
type Hash struct{ place, tag uint64 }

// Index is one of n places for the key.
func (h Hash) Index(n int) int {
	at, _ := bits.Mul64(h.place, uint64(n))
	return int(at)
}

// Hash is that of a meta row.
func (r *Recent) Hash(row []byte) Hash {
	s, key := layout.SplitKeyRow(row)
	return Hash{s.Salt(maphash.Bytes(r.place, key)), s.Salt(maphash.Bytes(r.tag, key)) &^ recentKinds}
}

// bucket returns the bucket of a key, and its tag.
func (r *Recent) bucket(h Hash) (*recentBucket, uint64) {
	return &r.buckets[h.Index(len(r.buckets))], h.tag
}

// recentSize is how many words an entry takes that begins so.
func recentSize(word uint64) int {
	if word&recentKinds == recentExpires {
		return 2
	}
	return 1
}

// other returns the bucket that has the entry of a tag if its own was full: then a key is asked for in Pebble only when both were. An entry is in one of them.
func (r *Recent) other(tag uint64) *recentBucket {
	at, _ := bits.Mul64(tag*0x9e3779b97f4a7c15, uint64(len(r.buckets)))
	return &r.buckets[at]
}

// find returns where the entry of a tag begins, -1 if it is not here.
func (b *recentBucket) find(tag uint64) int {
	for i := 0; i < len(b) && b[i] != 0; i += recentSize(b[i]) {
		if b[i]&^recentKinds == tag {
			return i
		}
	}
	return -1
}

// Get returns what is known of a key. known is false for a key that was not used recently.
func (r *Recent) Get(h Hash) (present bool, expireAt int64, known bool) {
	b, tag := r.bucket(h)
	i := b.find(tag)
	if i < 0 {
		b = r.other(tag)
		i = b.find(tag)
	}
	switch {
	case i < 0:
		return false, 0, false
	case b[i]&recentKinds == recentExpires:
		return true, int64(b[i+1]), true
	}
	return b[i]&recentKinds == recentPresent, 0, true
}

// Note is put for what is known of an entry. One with rows of its own, or fields that expire, is forgotten: whoever replaces it has to know which.
func (r *Recent) Note(h Hash, present bool, e layout.Entry) {
	if e.Rows == 0 && e.Fields == 0 {
		r.put(h, present, e.ExpireAt)
		return
	}
	b, tag := r.bucket(h)
	b.remove(tag)
	r.other(tag).remove(tag)
}

// put notes what a key holds from now on. The oldest entries make room.
func (r *Recent) put(h Hash, present bool, expireAt int64) {
	b, tag := r.bucket(h)
	word, when := tag|recentAbsent, uint64(0)
	switch {
	case present && expireAt != 0:
		word, when = tag|recentExpires, uint64(expireAt)
	case present:
		word = tag | recentPresent
	}
	switch i := b.find(tag); {
	case i < 0:
		r.other(tag).remove(tag)
	case i < len(b)/2 && b[i] == word: // among the newest anyway
		if when != 0 {
			b[i+1] = when
		}
		return
	}
	next, n := recentBucket{word, when}, recentSize(word)
	for i := 0; i < len(b) && b[i] != 0; {
		size := recentSize(b[i])
		switch {
		case b[i]&^recentKinds == tag:
		case n+size <= len(next):
			n += copy(next[n:], b[i:i+size])
		default:
			r.move(b, b[i:i+size])
		}
		i += size
	}
	*b = next
	if r.lost > len(r.buckets) && len(r.buckets) < cap(r.buckets) {
		r.Forget() // a key's bucket is another one from now on
		r.buckets = r.buckets[:cap(r.buckets)]
	}
}

// move puts an entry that falls out of a bucket into its other one, if that has room.
func (r *Recent) move(from *recentBucket, entry []uint64) {
	to, n := r.other(entry[0]&^recentKinds), 0
	if to == from {
		return
	}
	for n < len(to) && to[n] != 0 {
		n += recentSize(to[n])
	}
	if n+len(entry) <= len(to) {
		copy(to[n:], entry)
	} else {
		r.lost++
	}
}

// remove forgets the entry of a tag.
func (b *recentBucket) remove(tag uint64) {
	if i := b.find(tag); i >= 0 {
		n := copy(b[i:], b[i+recentSize(b[i]):])
		clear(b[i+n:])
	}
}

// Forget forgets every key.
func (r *Recent) Forget() { clear(r.buckets) }
