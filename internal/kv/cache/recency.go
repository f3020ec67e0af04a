package cache

import (
	"hash/maphash"
	"sync/atomic"
)

// Recency remembers when keys were last used, in a fixed amount of memory. A key has a slot in the
// bucket that its hash selects. A full bucket forgets its least recently used key, so an unknown
// key is older than the known ones.
//
// Time is a counter that [Recency.Tick] advances, so no clock affects the order. All methods are
// safe for concurrent use. A race may lose one use, and two keys may share a slot.
type Recency struct {
	seed    maphash.Seed
	buckets []recencyBucket
	now     atomic.Uint64
}

// A recencyBucket fills one cache line. A slot is time<<recencyTagBits | tag, or 0 if it is free.
type recencyBucket [8]atomic.Uint64

const (
	recencyBucketBytes = 64
	recencyTagBits     = 16
	recencyTagMask     = 1<<recencyTagBits - 1
)

// NewRecency returns a table of the given size, which takes 8 bytes for a key.
func NewRecency(bytes int64) *Recency {
	r := &Recency{
		seed:    maphash.MakeSeed(),
		buckets: make([]recencyBucket, max(1, bytes/recencyBucketBytes)),
	}
	r.Tick()
	return r
}

// Tick makes later uses more recent than earlier ones.
func (r *Recency) Tick() { r.now.Add(1) }

// Hash returns the hash of a key for [Recency.LastUse].
func (r *Recency) Hash(key []byte) uint64 { return maphash.Bytes(r.seed, key) }

func (r *Recency) locate(hash uint64) (b *recencyBucket, tag uint64) {
	return &r.buckets[(hash>>32)*uint64(len(r.buckets))>>32], hash & recencyTagMask
}

// Touch records a use of key. A nil table ignores it.
func (r *Recency) Touch(key []byte) {
	if r != nil {
		r.touch(r.Hash(key))
	}
}

func (r *Recency) touch(hash uint64) {
	b, tag := r.locate(hash)
	fresh := r.now.Load()<<recencyTagBits | tag
	target, oldest := 0, ^uint64(0)
	for i := range b {
		switch slot := b[i].Load(); {
		case slot == fresh:
			return // readers of a hot key keep sharing its cache line
		case slot&recencyTagMask == tag:
			b[i].Store(fresh)
			return
		case slot < oldest:
			target, oldest = i, slot
		}
	}
	b[target].Store(fresh)
}

// LastUse returns the time of a key's last use, or 0 if that is unknown.
func (r *Recency) LastUse(hash uint64) uint64 {
	b, tag := r.locate(hash)
	for i := range b {
		if slot := b[i].Load(); slot&recencyTagMask == tag {
			return slot >> recencyTagBits
		}
	}
	return 0
}
