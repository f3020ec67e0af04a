package tracking

import (
	"context"
	"maps"
	"slices"

	"repld/internal/kv/layout"
	"repld/wal"
)

// Applied is called in log order with the frames that have become visible. If frames are missing
// because the state was replaced, the changes are unknown and all keys are invalidated.
func (t *Table) Applied(frames []*wal.Frame) {
	last := frames[len(frames)-1].Last()
	next := t.next.Swap(uint64(last + 1))
	if !t.InUse() {
		t.invalidated.Store(uint64(last))
		if !t.InUse() { // otherwise a new subscriber may be waiting already
			return
		}
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	defer t.announceLocked(last)
	if next != 0 && next != uint64(frames[0].First) {
		t.invalidateAllLocked()
	}
	// Writer of each key, for broadcasts; nil if there are several or it does not use NOLOOP.
	changed := map[string]*Subscriber{}
	for _, f := range frames {
		err := f.EachIn(&t.mu.buf, func(r wal.Record) error {
			author := t.mu.authors[r.LSN]
			delete(t.mu.authors, r.LSN)
			return layout.WalkEffects(r, func(e layout.Effect) error {
				t.applyEffect(e, author, changed)
				return nil
			})
		})
		if err != nil {
			t.invalidateAllLocked() // should not happen, because the state has applied the frame
		}
	}
	if cap(t.mu.buf) > keepBuffer {
		t.mu.buf = nil
	}
	t.broadcast(changed)
}

// Changed replaces [Table.Applied] on an agent, which has no log. Unless upTo is 0, it has now been
// told of all changes up to that record.
func (t *Table) Changed(keys [][]byte, upTo wal.LSN) {
	t.mu.Lock()
	defer t.mu.Unlock()
	changed := map[string]*Subscriber{}
	for _, key := range keys {
		t.applyChange(key, nil, changed)
	}
	t.broadcast(changed)
	if upTo != 0 {
		t.announceLocked(upTo)
	}
}

func (t *Table) announceLocked(last wal.LSN) {
	t.invalidated.Store(uint64(last))
	if t.mu.advanced != nil {
		close(t.mu.advanced)
		t.mu.advanced = nil
	}
}

// Invalidated reports whether the invalidations for all records up to lsn have been sent.
func (t *Table) Invalidated(lsn wal.LSN) bool { return t.invalidated.Load() >= uint64(lsn) }

// AwaitInvalidated waits until [Table.Invalidated] is true, and returns false if ctx ends first.
// The table must have a subscriber meanwhile.
func (t *Table) AwaitInvalidated(ctx context.Context, lsn wal.LSN) bool {
	for {
		t.mu.Lock()
		if t.Invalidated(lsn) {
			t.mu.Unlock()
			return true
		}
		if t.mu.advanced == nil {
			t.mu.advanced = make(chan struct{})
		}
		advanced := t.mu.advanced
		t.mu.Unlock()
		select {
		case <-advanced:
		case <-ctx.Done():
			return false
		}
	}
}

// keepBuffer is the largest buffer that is kept for the next frames.
const keepBuffer = 1 << 20

func (t *Table) applyEffect(e layout.Effect, author *Subscriber, changed map[string]*Subscriber) {
	switch {
	case e.Conversion:
	case e.Op == layout.OpClear || e.Op == layout.OpSwap:
		clear(changed)
		t.invalidateAllLocked()
	case e.Key != nil && (e.Row == layout.RowKey || e.Row == layout.RowCollection):
		t.applyChange(e.Key, author, changed)
	}
}

// applyChange notifies the readers of key, and adds it to changed if anybody wants broadcasts.
func (t *Table) applyChange(key []byte, author *Subscriber, changed map[string]*Subscriber) {
	t.invalidateKey(key, author)
	if t.mu.prefixes.subscribers.Len() == 0 {
		return
	}
	if by, again := changed[string(key)]; again && by != author {
		author = nil
	}
	changed[string(key)] = author
}

// broadcast sends invalidations to the subscribers in broadcast mode.
func (t *Table) broadcast(changed map[string]*Subscriber) {
	matches := map[string][][]byte{} // the changed keys, by prefix
	for key := range changed {
		t.mu.prefixes.eachPrefixOf(key, func(prefix string) { matches[prefix] = append(matches[prefix], []byte(key)) })
	}
	for _, prefix := range slices.Sorted(maps.Keys(matches)) {
		all := NewInvalidation(matches[prefix]...)
		slices.SortFunc(all.Keys, slices.Compare)
		for k := range t.mu.prefixes.subscribers.Get(prefix).Entries() {
			if n := invalidationFor(k, all, changed); len(n.Keys) > 0 {
				k.client.Invalidate(n)
			}
		}
	}
}

// invalidationFor returns an invalidation of the keys in all that k may read and did not change
// itself.
func invalidationFor(k *Subscriber, all *Invalidation, authors map[string]*Subscriber) *Invalidation {
	may := k.mode.MayRead
	if !k.mode.NoLoop && may == nil {
		return all
	}
	keys := slices.DeleteFunc(slices.Clone(all.Keys), func(key []byte) bool { return authors[string(key)] == k })
	if may != nil {
		keys = slices.DeleteFunc(keys, func(key []byte) bool { return !may(key) })
	}
	return NewInvalidation(keys...)
}
