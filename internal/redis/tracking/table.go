package tracking

import (
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"repld/wal"
)

// Client is told of changes. Its method must not wait, and must not call the Table.
type Client interface {
	Invalidate(n *Notice)
}

// Mode is what a client wants to be told.
type Mode struct {
	Broadcast bool     // of all keys that begin with one of the prefixes, whether it has read them or not
	Prefixes  []string // "": all keys
	NoLoop    bool     // nothing of what it has changed itself

	// MayRead limits the keys that a broadcast names. nil: all keys.
	MayRead func(key []byte) bool
}

// Wants reports whether a client is told of changes of a key that it has read.
func (m *Mode) Wants(key []byte) bool {
	return !m.Broadcast || slices.ContainsFunc(m.Prefixes, func(prefix string) bool { return strings.HasPrefix(string(key), prefix) })
}

// Keeper is a client that keeps values, to the Table.
type Keeper struct {
	client Client // nil: it has ended
	mode   Mode

	readsAhead bool // see Wrote
}

// Table knows the keepers of one server.
type Table struct {
	count atomic.Int64  // of keepers: while there are none all this costs nothing
	next  atomic.Uint64 // LSN of the next frame

	mu struct {
		sync.Mutex
		keepers map[*Keeper]struct{}
		keys    map[string][]*Keeper // that have read them, until they are told
		limit   int
		authors map[wal.LSN]*Keeper // of records in flight, where they want to know nothing of these
		buf     []byte
	}
}

// DefaultLimit is how many keys are remembered.
const DefaultLimit = 1_000_000

// Used reports whether any client keeps values.
func (t *Table) Used() bool { return t.count.Load() > 0 }

// Next is another number after anything has become visible.
func (t *Table) Next() uint64 { return t.next.Load() }

// Begin has c told from now on.
func (t *Table) Begin(c Client, m Mode) *Keeper {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.mu.keepers == nil {
		t.mu.keepers, t.mu.keys, t.mu.authors = map[*Keeper]struct{}{}, map[string][]*Keeper{}, map[wal.LSN]*Keeper{}
	}
	k := &Keeper{client: c, mode: m}
	t.mu.keepers[k] = struct{}{}
	t.count.Add(1)
	return k
}

// Change has k told in another way.
func (t *Table) Change(k *Keeper, m Mode) {
	t.mu.Lock()
	defer t.mu.Unlock()
	k.mode = m
}

// End forgets k. The keys that it has read go with their next change, or with the last keeper.
func (t *Table) End(k *Keeper) {
	t.mu.Lock()
	defer t.mu.Unlock()
	k.client = nil
	delete(t.mu.keepers, k)
	if t.count.Add(-1) == 0 {
		clear(t.mu.keys)
		clear(t.mu.authors)
	}
}

// Limit sets how many keys are remembered, 0 for any number: beyond it, who has read one is told to forget it.
func (t *Table) Limit(n int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.mu.limit = n
}

// Remember notes that k is about to read a key.
func (t *Table) Remember(k *Keeper, key []byte) {
	t.mu.Lock()
	defer t.mu.Unlock()
	readers, known := t.mu.keys[string(key)]
	if slices.Contains(readers, k) {
		return
	}
	t.mu.keys[string(key)] = append(readers, k)
	if known || t.mu.limit == 0 || len(t.mu.keys) <= t.mu.limit {
		return
	}
	for other := range t.mu.keys {
		if other != string(key) {
			t.old([]byte(other), nil)
			return
		}
	}
}

// Wrote notes that k has written a record, which is on its way. readsAhead says that k may read
// what it wrote before this node applies it: then the record does not end the tracking of its keys.
func (t *Table) Wrote(k *Keeper, lsn wal.LSN, readsAhead bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	k.readsAhead = readsAhead
	if uint64(lsn) >= t.next.Load() {
		t.mu.authors[lsn] = k
	}
}

// Disown has k told of its own records in flight after all. Their outcome is unknown: they may be
// applied after k's next read, or be replaced by records of others.
func (t *Table) Disown(k *Keeper) {
	t.mu.Lock()
	defer t.mu.Unlock()
	maps.DeleteFunc(t.mu.authors, func(_ wal.LSN, author *Keeper) bool { return author == k })
}

// old tells who has read a key that author has changed.
func (t *Table) old(key []byte, author *Keeper) {
	readers := t.mu.keys[string(key)]
	if readers == nil {
		return
	}
	delete(t.mu.keys, string(key))
	n := NewNotice(key)
	for _, k := range readers {
		if k.client != nil && !k.mode.Broadcast && k != author {
			k.client.Invalidate(n)
		}
		if k == author && k.readsAhead {
			t.mu.keys[string(key)] = []*Keeper{k}
		}
	}
}

// Forget tells all clients to forget everything: what has changed is not known.
func (t *Table) Forget() {
	if !t.Used() {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.forget()
}

func (t *Table) forget() {
	clear(t.mu.keys)
	n := NewNotice()
	for k := range t.mu.keepers {
		k.client.Invalidate(n)
	}
}

// Stats are how many keys are remembered, for how many readers, and how many prefixes and clients there are.
func (t *Table) Stats() (keys, readers, prefixes, clients int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, list := range t.mu.keys {
		readers += len(list)
	}
	seen := map[string]bool{}
	for k := range t.mu.keepers {
		for _, p := range k.mode.Prefixes {
			seen[p] = true
		}
	}
	return len(t.mu.keys), readers, len(seen), len(t.mu.keepers)
}
