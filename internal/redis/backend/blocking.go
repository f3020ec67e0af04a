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
	// Try executes the command again, under the sequencer lock, because key has changed. It writes
	// a record of its own.
	Try func(seq Sequence, key string) Attempt
	// Done is called once, like the done callback of Submit: after the record that served the
	// command is committed, or with the reason why it was unblocked.
	Done func(lsn wal.LSN, err error)
	// Kind names what the command waits for on key i. If one waiter gets nothing from a key, the
	// others of the same kind are not tried. [WaitTable.Add] calls it, unless it is nil.
	Kind func(i int) string
	// Seen is the last record in the log when the command blocked. The sequencer sets it.
	Seen wal.LSN

	links   []waitLink // one for each key; nil if not blocked
	arrival uint64
}

// Attempt is the result of [Waiter.Try].
type Attempt uint8

const (
	FoundNothing Attempt = iota // the key has nothing for waiters of this kind
	Served
	NotTried // the command did not look at the key
)

// Keys returns the keys that w is blocked on, each preceded by a byte for its database. Call it
// under the sequencer lock. The result must not be modified.
func (w *Waiter) Keys() []string {
	if len(w.links) == 1 {
		return w.links[0].queue.key.name[:]
	}
	keys := make([]string, len(w.links))
	for i := range keys {
		keys[i] = w.links[i].queue.key.name[0]
	}
	return keys
}

// ErrWaitCanceled is passed to a Waiter whose session canceled the wait.
var ErrWaitCanceled = errors.New("wait canceled")

// ErrNoLongerActive is passed to a Waiter when the node stops being the active. The command was not
// executed.
var ErrNoLongerActive = errors.New("the node is no longer the active")

// WaitTable tracks the commands that are blocked on keys. A Backend calls Add from Sequence.Wait,
// calls Touch for each key that kv.Evaluator reports as changed, and calls ServeReady after each
// record. All calls are made under the sequencer lock. Checking a key and blocking on it are
// therefore atomic, and no wake-up is lost.
//
// A change of a key costs one attempt for each waiter that it serves and one for each kind of
// waiter that it does not, however many commands are blocked (R27).
type WaitTable struct {
	keys     map[string]*waitedKey
	queues   map[queueName]*waitQueue
	ready    []*waitedKey // keys that were touched, in that order
	arrivals uint64
	count    int

	// Scratch.
	name  []byte
	order waitOrder
}

// appendDBKey appends the map key that WaitTable and WatchTable use for a key in database db.
func appendDBKey(b []byte, db int, key []byte) []byte { return append(append(b, byte(db)), key...) }

// Add queues w on keys in database db, after the existing waiters. If w is already blocked, it
// keeps its position.
func (t *WaitTable) Add(w *Waiter, db int, keys [][]byte) {
	if w.links != nil {
		return
	}
	if t.keys == nil {
		t.keys, t.queues = map[string]*waitedKey{}, map[queueName]*waitQueue{}
	}
	t.count, t.arrivals = t.count+1, t.arrivals+1
	w.links, w.arrival = make([]waitLink, len(keys)), t.arrivals
	for i, key := range keys {
		kind := ""
		if w.Kind != nil {
			kind = w.Kind(i)
		}
		w.links[i].waiter = w
		t.queue(db, key, kind).push(&w.links[i])
	}
	w.Kind = nil // it may refer to much of the command
}

// queue returns the queue of a key and kind, and creates it if necessary.
func (t *WaitTable) queue(db int, key []byte, kind string) *waitQueue {
	t.name = appendDBKey(t.name[:0], db, key)
	k := t.keys[string(t.name)]
	if k == nil {
		k = &waitedKey{name: [1]string{string(t.name)}}
		t.keys[k.name[0]] = k
	}
	q := t.queues[queueName{k, kind}]
	if q == nil {
		q = &waitQueue{queueName: queueName{k, kind}, index: len(k.queues)}
		t.queues[q.queueName], k.queues = q, append(k.queues, q)
	}
	return q
}

// Remove removes w from all queues. It returns false if w was not blocked.
func (t *WaitTable) Remove(w *Waiter) bool {
	if w.links == nil {
		return false
	}
	for i := range w.links {
		q := w.links[i].queue
		if q.remove(&w.links[i]); q.first == nil {
			t.removeQueue(q)
		}
	}
	w.links = nil
	t.count--
	return true
}

func (t *WaitTable) removeQueue(q *waitQueue) {
	delete(t.queues, q.queueName)
	k, last := q.key, len(q.key.queues)-1
	k.queues[last].index, k.queues[q.index] = q.index, k.queues[last]
	if k.queues[last], k.queues = nil, k.queues[:last]; last == 0 {
		delete(t.keys, k.name[0])
	}
}

// Touch records that a key, or a whole database, has changed. In the second case all keys with
// waiters become ready, because some commands must also notice that their key is gone.
func (t *WaitTable) Touch(db int, key []byte, how kv.TouchKind) {
	switch {
	case t.count == 0:
	case how == kv.TouchedKey || how == kv.TouchedStale:
		t.name = appendDBKey(t.name[:0], db, key)
		t.markReady(t.keys[string(t.name)])
	default:
		for _, name := range slices.Sorted(maps.Keys(t.keys)) {
			if db == kv.NoDatabase || int(name[0]) == db {
				t.markReady(t.keys[name])
			}
		}
	}
}

// markReady queues k, which may be nil, for [WaitTable.ServeReady].
func (t *WaitTable) markReady(k *waitedKey) {
	if k != nil && !k.ready {
		k.ready, t.ready = true, append(t.ready, k)
	}
}

// Ready reports whether ServeReady has something to do.
func (t *WaitTable) Ready() bool { return len(t.ready) > 0 }

// Count returns the number of blocked commands.
func (t *WaitTable) Count() int { return t.count }

// ServeReady retries the commands whose keys were touched, ordered by when the key was touched and
// then by arrival. It calls served for each one that completes. Their writes may unblock other
// commands, so it continues until no more can be served.
func (t *WaitTable) ServeReady(seq Sequence, served func(w *Waiter)) {
	for len(t.ready) > 0 {
		k := t.ready[0]
		k.ready, t.ready = false, t.ready[1:]
		t.order.each(k, func(w *Waiter) bool {
			if result := w.Try(seq, k.name[0][1:]); result != Served {
				return result == NotTried
			}
			t.Remove(w)
			served(w)
			return true
		})
	}
	t.ready = nil
}

// Clear removes all waiters and returns them.
func (t *WaitTable) Clear() (all []*Waiter) {
	for _, q := range t.queues {
		for l := q.first; l != nil; l = l.next {
			if w := l.waiter; w.links != nil {
				w.links = nil
				all = append(all, w)
			}
		}
	}
	*t = WaitTable{}
	return all
}
