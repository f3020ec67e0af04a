package backend

import (
	"errors"
	"maps"
	"slices"

	"repld/internal/kv"
	"repld/wal"
)

// Waiter is a command such as BLPOP that is blocked until one of its keys has data. While it is
// blocked, the sequencer has exclusive use of its session.
type Waiter struct {
	// Try executes the command again, under the sequencer lock, and reports whether it was served.
	// It writes a record of its own.
	Try func(seq Sequence) bool
	// Done is called once, like the done callback of Submit: after the record that served the
	// command is committed, or with the reason why it was unblocked.
	Done func(lsn wal.LSN, err error)
	// Kind classifies what the command waits for. If one waiter gets nothing from a key, the others
	// of the same kind are skipped. Waiters of kind 0 are never skipped.
	Kind byte
	// Ended is set by Try if it did not look at the key, because the command is being unblocked.
	Ended bool
	// Woken is the key for which Try is being called. It is valid only during Try.
	Woken string

	keys []string // nil if not blocked
}

// Keys returns the keys that w is blocked on, each preceded by a byte for its database. Call it
// under the sequencer lock. The result is never modified.
func (w *Waiter) Keys() []string { return w.keys }

// ErrWaitCanceled is passed to a Waiter whose session canceled the wait.
var ErrWaitCanceled = errors.New("wait canceled")

// ErrNoLongerActive is passed to a Waiter when the node stops being the active. The command was not
// executed.
var ErrNoLongerActive = errors.New("the node is no longer the active")

// WaitTable tracks the commands that are blocked on keys. A Backend calls Add from Sequence.Wait,
// calls Touch for each key that kv.Sequencer reports as changed, and calls Serve after each record.
// All calls are made under the sequencer lock. Checking a key and blocking on it are therefore
// atomic, and no wake-up is lost.
type WaitTable struct {
	keys  map[string][]*Waiter // waiters in arrival order
	ready []string             // keys that were touched, in that order
	count int
	name  []byte // scratch
}

// appendDBKey appends the map key that WaitTable and WatchTable use for a key in database db.
func appendDBKey(b []byte, db int, key []byte) []byte { return append(append(b, byte(db)), key...) }

// Add queues w on keys in database db, after the existing waiters. If w is already blocked, it
// keeps its position.
func (t *WaitTable) Add(w *Waiter, db int, keys [][]byte) {
	if w.keys != nil {
		return
	}
	if t.keys == nil {
		t.keys = make(map[string][]*Waiter)
	}
	for _, k := range keys {
		name := string(appendDBKey(nil, db, k))
		w.keys = append(w.keys, name)
		if list := t.keys[name]; len(list) == 0 || list[len(list)-1] != w {
			// A key may be named twice.
			t.keys[name] = append(list, w)
		}
	}
	t.count++
}

// Remove removes w from all queues. It returns false if w was not blocked.
func (t *WaitTable) Remove(w *Waiter) bool {
	if w.keys == nil {
		return false
	}
	for _, name := range w.keys {
		list := t.keys[name]
		switch i := slices.Index(list, w); {
		case i == 0: // usually the first waiter is the one served
			list = list[1:]
		case i > 0:
			// copy, because Serve may be iterating over the old slice.
			list = append(list[:i:i], list[i+1:]...)
		}
		if len(list) == 0 {
			delete(t.keys, name)
		} else {
			t.keys[name] = list
		}
	}
	w.keys = nil
	t.count--
	return true
}

// Touch records that a key, or a whole database, has changed. In the second case all keys with
// waiters become ready, because some commands must also notice that their key is gone.
func (t *WaitTable) Touch(db int, key []byte, how kv.TouchKind) {
	switch {
	case t.count == 0:
	case how == kv.TouchedKey || how == kv.TouchedStale:
		if t.name = appendDBKey(t.name[:0], db, key); t.keys[string(t.name)] != nil {
			t.ready = append(t.ready, string(t.name))
		}
	default:
		for _, name := range slices.Sorted(maps.Keys(t.keys)) {
			if db == kv.NoDatabase || int(name[0]) == db {
				t.ready = append(t.ready, name)
			}
		}
	}
}

// Ready reports whether Serve has something to do.
func (t *WaitTable) Ready() bool { return len(t.ready) > 0 }

// Count returns the number of blocked commands.
func (t *WaitTable) Count() int { return t.count }

// ServeReady retries the commands whose keys were touched, ordered by when the key was touched and
// then by arrival. It calls served for each one that completes. Their writes may unblock other
// commands, so it continues until no more can be served.
func (t *WaitTable) ServeReady(seq Sequence, served func(w *Waiter)) {
	for len(t.ready) > 0 {
		name := t.ready[0]
		t.ready = t.ready[1:]
		exhausted := map[byte]bool{}
		for _, w := range t.keys[name] {
			if w.keys == nil || w.Kind != 0 && exhausted[w.Kind] {
				continue
			}
			w.Woken = name[1:]
			if w.Try(seq) {
				t.Remove(w)
				served(w)
			} else if !w.Ended {
				exhausted[w.Kind] = true
			}
		}
	}
	t.ready = nil
}

// Clear removes all waiters and returns them.
func (t *WaitTable) Clear() (all []*Waiter) {
	for _, list := range t.keys {
		for _, w := range list {
			if w.keys != nil {
				w.keys = nil
				all = append(all, w)
			}
		}
	}
	*t = WaitTable{}
	return all
}
