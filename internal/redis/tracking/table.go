package tracking

import (
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"repld/internal/base/membudget"
	"repld/internal/base/shrinkmap"
	"repld/wal"
)

// Client receives invalidations. Invalidate must not block or call the Table.
type Client interface {
	Invalidate(n *Invalidation)
}

// Mode selects the invalidations that a client receives.
type Mode struct {
	// Report all keys with one of the prefixes, whether or not the client read them.
	Broadcast bool
	Prefixes  []string // "": all keys
	NoLoop    bool     // omit the client's own changes

	// MayRead limits the keys that a broadcast names. nil: all keys.
	MayRead func(key []byte) bool
}

// Wants reports whether a client that has read key is notified when it changes.
func (m *Mode) Wants(key []byte) bool {
	return !m.Broadcast || slices.ContainsFunc(m.Prefixes, func(prefix string) bool { return strings.HasPrefix(string(key), prefix) })
}

// Subscriber is a caching client's registration in the Table.
type Subscriber struct {
	client Client // nil after Unsubscribe
	mode   Mode

	readsAhead bool // see [Table.RecordWriter]
}

// Table holds the subscribers and tracked keys of one server.
type Table struct {
	count       atomic.Int64  // number of subscribers; tracking is skipped if there are none
	next        atomic.Uint64 // LSN of the next frame
	invalidated atomic.Uint64 // LSN up to which invalidations have been sent

	mu struct {
		sync.Mutex
		advanced chan struct{} // closed when invalidated rises; nil if nobody waits
		keepers  subscriberSet
		prefixes prefixIndex
		keys     shrinkmap.Map[string, readers] // until the key is invalidated
		pairs    int                            // the sum of the readers in keys
		names    int                            // the bytes of the names in keys
		quota    membudget.Quota
		limit    int
		authors  map[wal.LSN]*Subscriber // NOLOOP writers of records in flight
		buf      []byte
	}
}

// DefaultLimit is the default maximum number of tracked keys.
const DefaultLimit = 1_000_000

// InUse reports whether any client has tracking enabled.
func (t *Table) InUse() bool { return t.count.Load() > 0 }

// NextLSN returns the LSN of the next frame. It changes whenever writes become visible.
func (t *Table) NextLSN() uint64 { return t.next.Load() }

// Subscribe registers c for invalidations.
func (t *Table) Subscribe(c Client, m Mode) *Subscriber {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.mu.authors == nil {
		t.mu.authors = map[wal.LSN]*Subscriber{}
	}
	k := &Subscriber{client: c, mode: m}
	t.mu.keepers.Put(k, true)
	t.mu.prefixes.add(k)
	t.count.Add(1)
	return k
}

// SetMode changes the mode of k.
func (t *Table) SetMode(k *Subscriber, m Mode) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.mu.prefixes.remove(k)
	k.mode = m
	t.mu.prefixes.add(k)
}

// Unsubscribe removes k. Its tracked keys are dropped when they next change or gain readers,
// or when the last subscriber leaves.
func (t *Table) Unsubscribe(k *Subscriber) {
	t.mu.Lock()
	defer t.mu.Unlock()
	k.client = nil
	t.mu.keepers.Delete(k)
	t.mu.prefixes.remove(k)
	if t.count.Add(-1) == 0 {
		t.clearKeysLocked()
		clear(t.mu.authors)
	}
}

// SetLimit sets the maximum number of tracked keys; 0 means no limit. At the limit, tracking a new
// key invalidates another.
func (t *Table) SetLimit(n int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.mu.limit = n
}

// SetBudget charges the tracked keys to b, which may be nil. Its quota acts like [Table.SetLimit].
func (t *Table) SetBudget(b *membudget.Budget) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.mu.quota.Set(0)
	t.mu.quota = b.NewQuota(membudget.TrackedKeys)
}

// Estimates of the memory of a key besides its name, and of each of its readers.
const keyOverhead, readerOverhead = 96, 24

func (t *Table) bytesLocked() int {
	return t.mu.names + keyOverhead*t.mu.keys.Len() + readerOverhead*t.mu.pairs
}

// Track records that k is about to read key.
func (t *Table) Track(k *Subscriber, key []byte) {
	t.mu.Lock()
	defer t.mu.Unlock()
	r := t.mu.keys.Entries()[string(key)]
	if r.contains(k) {
		return
	}
	t.addReaderLocked(key, r, k)
	if r.list == nil && t.mu.limit > 0 && t.mu.keys.Len() > t.mu.limit {
		t.invalidateOtherLocked(key)
	}
	// Freeing twice what was added gets below a quota that has shrunk, with bounded work (R27).
	enough := t.bytesLocked() - 2*(len(key)+keyOverhead+readerOverhead)
	for t.bytesLocked() > max(t.mu.quota.Limit(), enough) && t.mu.keys.Len() > 1 {
		t.invalidateOtherLocked(key)
	}
}

// invalidateOtherLocked invalidates an arbitrary key other than key.
func (t *Table) invalidateOtherLocked(key []byte) {
	for other := range t.mu.keys.Entries() {
		if other != string(key) {
			t.invalidateKey([]byte(other), nil)
			return
		}
	}
}

// addReaderLocked adds k to r, the readers of key.
func (t *Table) addReaderLocked(key []byte, r readers, k *Subscriber) {
	if r.list == nil {
		t.mu.names += len(key)
	}
	t.mu.pairs -= len(r.list)
	r.add(k)
	t.mu.pairs += len(r.list)
	t.mu.keys.Put(string(key), r)
	t.mu.quota.Set(t.bytesLocked())
}

func (t *Table) clearKeysLocked() {
	t.mu.keys = shrinkmap.Map[string, readers]{}
	t.mu.pairs, t.mu.names = 0, 0
	t.mu.quota.Set(0)
}

// RecordWriter notes that k has written a record, which is on its way. readsAhead says that k may
// read what it wrote before this node applies it: then the record does not end the tracking of its
// keys.
func (t *Table) RecordWriter(k *Subscriber, lsn wal.LSN, readsAhead bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	k.readsAhead = readsAhead
	if uint64(lsn) >= t.next.Load() {
		t.mu.authors[lsn] = k
	}
}

// ForgetWriter has k told of its own records in flight after all. Their outcome is unknown: they
// may be applied after k's next read, or be replaced by records of others.
func (t *Table) ForgetWriter(k *Subscriber) {
	t.mu.Lock()
	defer t.mu.Unlock()
	maps.DeleteFunc(t.mu.authors, func(_ wal.LSN, author *Subscriber) bool { return author == k })
}

// invalidateKey notifies the readers of key, except for author, who changed it.
func (t *Table) invalidateKey(key []byte, author *Subscriber) {
	list := t.mu.keys.Entries()[string(key)].list
	if list == nil {
		return
	}
	t.mu.keys.Delete(string(key))
	t.mu.pairs -= len(list)
	t.mu.names -= len(key)
	t.mu.quota.Set(t.bytesLocked())
	n := NewInvalidation(key)
	for _, k := range list {
		if k.client != nil && !k.mode.Broadcast && k != author {
			k.client.Invalidate(n)
		}
		if k == author && k.readsAhead {
			t.addReaderLocked(key, readers{}, k)
		}
	}
}

// InvalidateAll makes all clients drop their caches. It is used when the changed keys are unknown.
func (t *Table) InvalidateAll() {
	if !t.InUse() {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.invalidateAllLocked()
}

func (t *Table) invalidateAllLocked() {
	t.clearKeysLocked()
	n := NewInvalidation()
	for k := range t.mu.keepers.Entries() {
		k.client.Invalidate(n)
	}
}

// Stats returns the numbers of tracked keys, key-reader pairs, prefixes and clients.
func (t *Table) Stats() (keys, pairs, prefixes, clients int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.mu.keys.Len(), t.mu.pairs, t.mu.prefixes.subscribers.Len(), t.mu.keepers.Len()
}
