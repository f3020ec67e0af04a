package backend

import (
	"sync"
	"sync/atomic"

	"repld/internal/kv"
)

// Watcher is one session's set of watched keys. It becomes dirty when an evaluation touches one of
// them, and stays so until the session starts a new one.
type Watcher struct {
	dirty atomic.Bool
	count atomic.Int64 // len(keys), for other sessions
	// Existing is set by the session, under the sequencer lock and before Watch, if one of the keys
	// exists. Only then does a flush make the watcher dirty. A key that is created later has
	// already made it dirty.
	Existing atomic.Bool
	keys     []string // guarded by the WatchTable's lock
	Bytes    int      // approximate memory used by keys; guarded by the sequencer lock until Remove
}

// WatchedKeyOverhead is the approximate memory in bytes that a watched key uses beyond its name.
const WatchedKeyOverhead = 128

// Dirty reports whether a watched key was touched.
func (w *Watcher) Dirty() bool { return w.dirty.Load() }

// Keys returns the number of watched keys.
func (w *Watcher) Keys() int { return int(w.count.Load()) }

// MarkExisting makes a flush mark w dirty, as if one of its keys existed. Call it before Watch.
func (w *Watcher) MarkExisting() { w.Existing.Store(true) }

// WatchTable tracks the watched keys of one group. A Backend calls Add from Sequence.Watch, Remove
// from Backend.Unwatch, and Touch for each key that kv.Evaluator reports as changed. The table has
// its own lock, which is last in the lock order.
type WatchTable struct {
	count atomic.Int64 // number of watchers; lets Touch skip the lock if there are none
	mu    struct {
		sync.Mutex
		keys map[string]map[*Watcher]struct{} // by appendDBKey
		name []byte                           // scratch
		all  map[*Watcher]struct{}
	}
}

// Add registers w to become dirty when one of keys in database db is touched. The caller must hold
// the sequencer lock, which orders the call with writes.
func (t *WatchTable) Add(db int, keys [][]byte, w *Watcher) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.mu.keys == nil {
		t.mu.keys = make(map[string]map[*Watcher]struct{})
		t.mu.all = make(map[*Watcher]struct{})
	}
	for _, k := range keys {
		name := string(appendDBKey(nil, db, k))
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
		w.Bytes += len(name) + WatchedKeyOverhead
	}
	w.count.Store(int64(len(w.keys)))
	t.mu.all[w] = struct{}{}
	t.count.Store(int64(len(t.mu.all)))
}

// Remove forgets w. It may be called for a watcher that was never added, and more than once.
func (t *WatchTable) Remove(w *Watcher) {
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
	w.count.Store(0)
	delete(t.mu.all, w)
	t.count.Store(int64(len(t.mu.all)))
}

// Keys returns the number of different keys that are watched.
func (t *WatchTable) Keys() int {
	t.mu.Lock()
	defer t.mu.Unlock()
	return len(t.mu.keys)
}

// Invalidate marks every watcher dirty. It is called when the node stops being the active, because
// the table does not see writes made on other nodes.
func (t *WatchTable) Invalidate() {
	t.mu.Lock()
	defer t.mu.Unlock()
	for w := range t.mu.all {
		w.dirty.Store(true)
	}
}

// Touch marks the watchers of a key dirty. If a whole database changed, a watcher becomes dirty if
// one of its keys existed before or, according to q, exists after a SWAPDB.
func (t *WatchTable) Touch(db int, key []byte, how kv.TouchKind, q *kv.Evaluator) {
	if t.count.Load() == 0 {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if how == kv.TouchedKey || how == kv.TouchedStale {
		t.mu.name = appendDBKey(t.mu.name[:0], db, key)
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
