package backend

import (
	"errors"
	"maps"
	"slices"

	"repld/internal/kv"
	"repld/wal"
)

// Waiter is a command that waits for one of its keys to have something: BLPOP and its like. While it waits its session belongs to the sequencer: nobody else touches it.
type Waiter struct {
	// Try executes the command again, under the sequencer lock, and reports whether it was served. It writes a record of its own.
	Try func(seq Sequence) bool
	// Done is called once, like that of a submission: after the record that served it is committed, or with the reason that ended the waiting.
	Done func(lsn wal.LSN, err error)
	// Kind is what it waits for. When one of a kind gets nothing from a key, the others would not either; 0 is a kind that each looks for itself.
	Kind byte
	// Woken is the key at which it is its turn, during Try.
	Woken string

	keys []string // nil: it does not wait
}

// ErrLeft tells a Waiter that it waits no more, for a reason of its session's.
var ErrLeft = errors.New("wait canceled")

// ErrMoved tells a Waiter that the node is not the active any more. Nothing was executed.
var ErrMoved = errors.New("the node is no longer the active")

// Waits are the commands that wait for keys, for Backends: Sequence.Wait calls Add, kv.Sequencer.Touched is given Touch, and after each record Serve is called. All of it happens under the
// sequencer lock: looking for something, and waiting because there is nothing, are one step, so no wake-up is lost.
type Waits struct {
	keys  map[string][]*Waiter // in the order in which they came
	ready []string             // keys that were touched, in that order
	count int
	name  []byte // scratch
}

// appendName appends how a key of a database is called here and in Watches.
func appendName(b []byte, db int, key []byte) []byte { return append(append(b, byte(db)), key...) }

// Add has w wait for keys of a database, behind those that wait already. One that waits keeps its place.
func (t *Waits) Add(w *Waiter, db int, keys [][]byte) {
	if w.keys != nil {
		return
	}
	if t.keys == nil {
		t.keys = make(map[string][]*Waiter)
	}
	for _, k := range keys {
		name := string(appendName(nil, db, k))
		w.keys = append(w.keys, name)
		if list := t.keys[name]; len(list) == 0 || list[len(list)-1] != w { // a key may be named twice
			t.keys[name] = append(list, w)
		}
	}
	t.count++
}

// Remove ends the waiting of w; false if it does not wait.
func (t *Waits) Remove(w *Waiter) bool {
	if w.keys == nil {
		return false
	}
	for _, name := range w.keys {
		list := t.keys[name]
		switch i := slices.Index(list, w); {
		case i == 0: // as a rule the first is served
			list = list[1:]
		case i > 0:
			list = append(list[:i:i], list[i+1:]...) // a copy: Serve may be walking the old one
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

// Touch notes that a record has changed a key, or all keys of a database: then those that wait for one to go want to know, too.
func (t *Waits) Touch(db int, key []byte, how kv.Touch) {
	switch {
	case t.count == 0:
	case how == kv.TouchedKey || how == kv.TouchedStale:
		if t.name = appendName(t.name[:0], db, key); t.keys[string(t.name)] != nil {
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
func (t *Waits) Ready() bool { return len(t.ready) > 0 }

// Count is how many wait.
func (t *Waits) Count() int { return t.count }

// Serve has those try whose keys were touched, in the order in which the keys were and in which they came, and calls served for each that got something. What they change may be what others wait
// for: it goes on until nobody gets anything.
func (t *Waits) Serve(seq Sequence, served func(w *Waiter)) {
	for len(t.ready) > 0 {
		name := t.ready[0]
		t.ready = t.ready[1:]
		nothing := map[byte]bool{}
		for _, w := range t.keys[name] {
			if w.keys == nil || w.Kind != 0 && nothing[w.Kind] {
				continue
			}
			w.Woken = name[1:]
			if w.Try(seq) {
				t.Remove(w)
				served(w)
			} else {
				nothing[w.Kind] = true
			}
		}
	}
	t.ready = nil
}

// Clear ends all waiting and returns who waited.
func (t *Waits) Clear() (all []*Waiter) {
	for _, list := range t.keys {
		for _, w := range list {
			if w.keys != nil {
				w.keys = nil
				all = append(all, w)
			}
		}
	}
	*t = Waits{}
	return all
}
