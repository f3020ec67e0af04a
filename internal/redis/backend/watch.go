package backend

import (
	"sync"
	"sync/atomic"

	"repld/internal/kv"
)

// Watcher is one session's set of watched keys. It becomes dirty when an evaluation touches one of them, and stays so
// until the session starts a new one.
type Watcher struct {
	dirty atomic.Bool
	// Existing is set by the session, under the sequencer lock and before Watch, when one of the keys exists: only then
	// can deleting everything touch it (a key that came into being later made the watcher dirty already).
	Existing atomic.Bool
	keys     []string // owned by Watches, under its lock
	Bytes    int      // what keys take, about; changes under the sequencer lock only, until Remove
}

// WatchedKey is about what a watched key takes beside its name.
const WatchedKey = 128

// Dirty reports whether a watched key was touched.
func (w *Watcher) Dirty() bool { return w.dirty.Load() }

// Expect makes w dirty also when everything is deleted, as if one of its keys existed. Called before Watch.
func (w *Watcher) Expect() { w.Existing.Store(true) }

// Watches is the table of watched keys of one group, for Backends: Sequence.Watch calls Add, Backend.Unwatch calls Remove,
// and kv.Sequencer.Touched is given Touch. It has its own lock, which is the innermost one.
type Watches struct {
	any atomic.Int64 // watchers; lets Touch return at once when nobody watches
	mu  struct {
		sync.Mutex
		keys map[string]map[*Watcher]struct{} // by appendName
		name []byte                           // scratch
		all  map[*Watcher]struct{}
	}
}

// Add makes w dirty once one of keys, of a database, is touched. The caller holds the sequencer lock, so that it is ordered with writes.
func (t *Watches) Add(db int, keys [][]byte, w *Watcher) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.mu.keys == nil {
		t.mu.keys = make(map[string]map[*Watcher]struct{})
		t.mu.all = make(map[*Watcher]struct{})
	}
	for _, k := range keys {
		name := string(appendName(nil, db, k))
		set := t.mu.keys[name]
		if _, again := set[w]; again {
			continue
		}
		if set == nil {
			set = make(map[*Watcher]struct{}, 1)
			t.mu.keys[name] = set
		}
		set[w] = struct{}{}
		w.keys = append(w.keys, name)
		w.Bytes += len(name) + WatchedKey
	}
	t.mu.all[w] = struct{}{}
	t.any.Store(int64(len(t.mu.all)))
}

// Remove forgets w. It may be called for a watcher that was never added, and more than once.
func (t *Watches) Remove(w *Watcher) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, k := range w.keys {
		set := t.mu.keys[k]
		delete(set, w)
		if len(set) == 0 {
			delete(t.mu.keys, k)
		}
	}
	w.keys = nil
	delete(t.mu.all, w)
	t.any.Store(int64(len(t.mu.all)))
}

// Invalidate makes every watcher dirty: the node stops being active, and what others write meanwhile is not seen here.
func (t *Watches) Invalidate() {
	t.mu.Lock()
	defer t.mu.Unlock()
	for w := range t.mu.all {
		w.dirty.Store(true)
	}
}

// Touch makes the watchers of a key dirty. Those of a whole database are dirty if one of their keys existed, or does so now that the database has another one's: q tells.
func (t *Watches) Touch(db int, key []byte, how kv.Touch, q *kv.Sequencer) {
	if t.any.Load() == 0 {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if how == kv.TouchedKey || how == kv.TouchedStale {
		t.mu.name = appendName(t.mu.name[:0], db, key)
		for w := range t.mu.keys[string(t.mu.name)] {
			if how == kv.TouchedKey || w.Existing.Load() {
				w.dirty.Store(true)
			}
		}
		return
	}
	for name, set := range t.mu.keys {
		if db != kv.NoDatabase && db != int(name[0]) {
			continue
		}
		now := how == kv.TouchedSwapped && q.Exists(db, []byte(name[1:]))
		for w := range set {
			if now || w.Existing.Load() {
				w.dirty.Store(true)
			}
		}
	}
}
