package tracking

import (
	"slices"
	"strings"

	"repld/internal/kv/layout"
	"repld/wal"
)

// Applied is told, in their order, of the frames that have become visible. If some are missing, because the state was replaced, nobody knows what has changed.
func (t *Table) Applied(frames []*wal.Frame) {
	next := t.next.Swap(uint64(frames[len(frames)-1].Last() + 1))
	if !t.Used() {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if next != 0 && next != uint64(frames[0].First) {
		t.forget()
	}
	changed := map[string]*Keeper{} // by whom, for broadcasts; nil: by several, or somebody who does not mind
	for _, f := range frames {
		err := f.EachIn(&t.mu.buf, func(r wal.Record) error {
			author := t.mu.authors[r.LSN]
			delete(t.mu.authors, r.LSN)
			return layout.WalkEffects(r, func(e layout.Effect) error {
				t.changed(e, author, changed)
				return nil
			})
		})
		if err != nil {
			t.forget() // the state has taken it, so this cannot be
		}
	}
	if cap(t.mu.buf) > keepBuffer {
		t.mu.buf = nil
	}
	t.broadcast(changed)
}

// keepBuffer is the largest buffer that is kept for the next frames.
const keepBuffer = 1 << 20

func (t *Table) changed(e layout.Effect, author *Keeper, changed map[string]*Keeper) {
	switch {
	case e.Op == layout.OpClear || e.Op == layout.OpSwap:
		clear(changed)
		t.forget()
	case e.Key != nil && (e.Row == layout.RowKey || e.Row == layout.RowCollection):
		t.old(e.Key, author)
		if by, again := changed[string(e.Key)]; again && by != author {
			author = nil
		}
		changed[string(e.Key)] = author
	}
}

// broadcast tells those who want to know of all keys with some prefixes.
func (t *Table) broadcast(changed map[string]*Keeper) {
	notices := map[string]*Notice{} // by prefix
	for k := range t.mu.keepers {
		shared := !k.mode.NoLoop && k.mode.MayRead == nil
		for _, prefix := range k.mode.Prefixes {
			n := notices[prefix]
			if n == nil || !shared {
				n = noticeOf(changed, prefix, k)
			}
			if shared {
				notices[prefix] = n
			}
			if len(n.Keys) > 0 {
				k.client.Invalidate(n)
			}
		}
	}
}

// noticeOf names the keys with a prefix that another than k has changed.
func noticeOf(changed map[string]*Keeper, prefix string, k *Keeper) *Notice {
	var keys [][]byte
	for key, author := range changed {
		if strings.HasPrefix(key, prefix) && author != k {
			keys = append(keys, []byte(key))
		}
	}
	if may := k.mode.MayRead; may != nil {
		keys = slices.DeleteFunc(keys, func(key []byte) bool { return !may(key) })
	}
	slices.SortFunc(keys, slices.Compare)
	return NewNotice(keys...)
}
