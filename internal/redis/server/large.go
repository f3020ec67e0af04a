package server

import (
	"hash/maphash"
	"sync/atomic"

	"repld/internal/redis/commands"
	"repld/wal"
)

// Whatever copies many megabytes must not be done in a loop, where all other connections would wait for it: a large request is received by a goroutine, and so is a
// command served whose key is known to have a large value. That is learned from what is written and read, so only the first read after a start may hold others up.

const (
	largeRequest = 1 << 20
	largeValue   = 512 << 10
	// largeRecord is what the log takes as one record: what is longer is refused before anything is copied.
	largeRecord = wal.DefaultMaxFrameBytes
)

const errLargeRecord = "ERR this write exceeds the maximum record size of 513 MiB. Nothing was done: split it into smaller writes"

// largeKeys remembers hashes of keys, the newest in each place.
type largeKeys struct {
	seed  maphash.Seed
	any   atomic.Bool
	known [1024]atomic.Uint64
}

func (l *largeKeys) place(key []byte) (*atomic.Uint64, uint64) {
	h := maphash.Bytes(l.seed, key)
	return &l.known[h%uint64(len(l.known))], h
}

// learn remembers the keys of a command that had a large value in its arguments or its reply.
func (l *largeKeys) learn(e *entry, reply int) {
	step := 1
	if e.cmd.Has(commands.Write) {
		step = 2 // keys and values
	}
	if (e.size+reply)/len(e.args) < largeValue {
		return
	}
	for i := 1; i < len(e.args); i += step {
		at, h := l.place(e.args[i])
		at.Store(h)
	}
	l.any.Store(true)
}

// has reports whether a command of the batch is about a large value.
func (l *largeKeys) has(batch []entry) bool {
	if !l.any.Load() {
		return false
	}
	for i := range batch {
		for _, a := range batch[i].args[1:] {
			if at, h := l.place(a); at.Load() == h {
				return true
			}
		}
	}
	return false
}
