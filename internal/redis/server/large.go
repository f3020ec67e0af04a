package server

import (
	"hash/maphash"
	"sync/atomic"

	"repld/internal/redis/commands"
	"repld/wal"
)

// Copying many megabytes on an event loop would block all its other connections. A dedicated
// goroutine therefore receives large requests, and serves commands whose key is known to hold a
// large value. Such keys are learned from reads and writes, so only the first read after a start
// may delay other clients.

const (
	largeValue = 512 << 10
	// maxRecordBytes is the largest record that the log accepts. A larger write is refused before
	// anything is copied.
	maxRecordBytes = wal.DefaultMaxFrameBytes
)

const errLargeRecord = "ERR this write exceeds the maximum record size of 513 MiB. Nothing was done: split it into smaller writes"

// largeKeys is a direct-mapped cache of the hashes of keys with large values. Each slot keeps the
// newest hash.
type largeKeys struct {
	seed     maphash.Seed
	nonEmpty atomic.Bool
	known    [1024]atomic.Uint64
}

func (l *largeKeys) slot(key []byte) (*atomic.Uint64, uint64) {
	h := maphash.Bytes(l.seed, key)
	return &l.known[h%uint64(len(l.known))], h
}

// addIfLarge remembers the keys of a command that had a large value in its arguments or its reply.
func (l *largeKeys) addIfLarge(e *batchEntry, reply int) {
	step := 1
	if e.cmd.Has(commands.Write) {
		step = 2 // keys and values
	}
	if (e.size+reply)/len(e.args) < largeValue {
		return
	}
	for i := 1; i < len(e.args); i += step {
		at, h := l.slot(e.args[i])
		at.Store(h)
	}
	l.nonEmpty.Store(true)
}

// anyInBatch reports whether a command in the batch names a key with a large value.
func (l *largeKeys) anyInBatch(batch []batchEntry) bool {
	if !l.nonEmpty.Load() {
		return false
	}
	for i := range batch {
		for _, a := range batch[i].args[1:] {
			if at, h := l.slot(a); at.Load() == h {
				return true
			}
		}
	}
	return false
}
