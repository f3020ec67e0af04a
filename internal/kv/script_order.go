package kv

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"slices"
	"sync"

	"repld/internal/base/lru"
	"repld/internal/kv/layout"
)

// scriptName is the SHA-1 of a script.
type scriptName = [layout.SHABytes]byte

// scriptOrder holds the evictable scripts in the order of their last use on this node, so that an
// eviction needs no scan. The active reads it from the state once in each tenure, by the numbers in
// the rows. A script that stays in use gets a new number now and then, so a successor keeps it too.
//
// A record changes the order at once, but may be discarded. The scripts that it has changed are
// therefore unsettled until a later record has looked up their rows.
type scriptOrder struct {
	// mu is last in the lock order, and is not held while rows are read. Readers only call use.
	mu struct {
		sync.Mutex
		loaded bool
		// scripts maps each script to the value of added when its row was written. Until it is
		// loaded, it holds the scripts that were used last, evictable or not.
		scripts lru.Map[scriptName, int]
		added   int          // the number of scripts added so far
		renew   []scriptName // in use, but with one of the lowest numbers
	}
	unsettled []scriptName // guarded by the sequencer lock
}

// scriptOrderOf returns the order of s. Its field hides the generic map; see [engine].
func scriptOrderOf(s *Store) *scriptOrder { return s.scriptOrder.(*scriptOrder) }

// locked calls fn with the lock held.
func (o *scriptOrder) locked(fn func()) {
	o.mu.Lock()
	defer o.mu.Unlock()
	fn()
}

// reset is called when a tenure begins, because another active may have changed the scripts.
func (o *scriptOrder) reset() {
	o.locked(func() { o.mu.loaded, o.mu.renew, o.unsettled = false, nil, nil })
}

// use makes a script the last to be evicted.
func (o *scriptOrder) use(sha scriptName) {
	o.mu.Lock()
	defer o.mu.Unlock()
	switch written, ok := o.mu.scripts.Get(sha); {
	case !o.mu.loaded:
		o.mu.scripts.Put(sha, 0, 1)
		o.mu.scripts.Trim(MaxEvictableScripts)
	case ok && o.mu.added-written > MaxEvictableScripts/2 && len(o.mu.renew) < MaxEvictableScripts:
		o.mu.scripts.Put(sha, o.mu.added, 1)
		o.mu.renew = append(o.mu.renew, sha)
	}
}

// add records that the current record writes a new evictable script.
func (o *scriptOrder) add(sha scriptName) {
	o.unsettled = append(o.unsettled, sha)
	o.locked(func() {
		o.mu.added++
		o.mu.scripts.Put(sha, o.mu.added, 1)
	})
}

// remove records that the current record makes a script permanent.
func (o *scriptOrder) remove(sha scriptName) {
	o.unsettled = append(o.unsettled, sha)
	o.locked(func() { o.mu.scripts.Delete(sha) })
}

// removeAll records that the current record deletes all scripts.
func (o *scriptOrder) removeAll() {
	o.locked(func() {
		for sha := range o.mu.scripts.All() {
			o.unsettled = append(o.unsettled, sha)
		}
		o.mu.scripts = lru.Map[scriptName, int]{}
	})
}

// evict removes the least recently used script, if there are too many.
func (o *scriptOrder) evict() (sha scriptName, ok bool) {
	if o.locked(func() { sha, _, ok = o.mu.scripts.Evict(MaxEvictableScripts) }); ok {
		o.unsettled = append(o.unsettled, sha)
	}
	return sha, ok
}

// nextRenewal returns a script that should get a new number.
func (o *scriptOrder) nextRenewal() (sha scriptName, ok bool) {
	o.locked(func() {
		if ok = len(o.mu.renew) > 0; ok {
			sha, o.mu.renew = o.mu.renew[0], o.mu.renew[1:]
		}
	})
	return sha, ok
}

// settledScriptOrder returns the order as of this record. Call it before changing a script row.
func settledScriptOrder(t *Txn) (*scriptOrder, error) {
	o, loaded := scriptOrderOf(t.q.s), false
	if o.locked(func() { loaded = o.mu.loaded }); !loaded {
		return o, loadScriptOrder(t, o)
	}
	for len(o.unsettled) > 0 {
		sha := o.unsettled[len(o.unsettled)-1]
		if t.rows != nil && t.rows.Has(layout.ScriptRow(sha)) {
			break // this record has settled the earlier ones
		}
		_, evictable, err := t.evictableScript(sha)
		if err != nil {
			return nil, err
		}
		o.unsettled = o.unsettled[:len(o.unsettled)-1]
		o.locked(func() {
			if _, listed := o.mu.scripts.Peek(sha); !evictable {
				o.mu.scripts.Delete(sha)
			} else if !listed {
				o.mu.scripts.PutOldest(sha, o.mu.added-MaxEvictableScripts, 1)
			}
		})
	}
	return o, nil
}

// evictableScript returns the source of a script if it is stored and not permanent.
func (t *Txn) evictableScript(sha scriptName) (source []byte, ok bool, err error) {
	value, ok, err := t.getRaw(layout.ScriptRow(sha))
	if !ok || isPermanentScript(value) {
		return nil, false, err
	}
	return layout.ScriptSource(value), true, err
}

// isPermanentScript reports whether the value of a script's row has no eviction order.
func isPermanentScript(value []byte) bool {
	number, _ := binary.Uvarint(value)
	return number == 0
}

func loadScriptOrder(t *Txn, o *scriptOrder) error {
	type numbered struct {
		sha    scriptName
		number uint64
	}
	var list []numbered
	it := t.scanRaw(scriptSectionRange(layout.SectionScript))
	for it.Next() {
		if number, _ := binary.Uvarint(it.Value()); number != 0 {
			list = append(list, numbered{scriptName(it.key[2:]), number})
		}
	}
	if err := it.Close(); err != nil {
		return t.fail(fmt.Errorf("scripts: %w", err))
	}
	slices.SortFunc(list, func(a, b numbered) int { return cmp.Compare(a.number, b.number) })
	var scripts lru.Map[scriptName, int]
	for i, s := range list {
		scripts.Put(s.sha, i+1, 1)
	}
	o.locked(func() {
		for used := range o.mu.scripts.All() {
			scripts.Get(used)
		}
		o.mu.scripts, o.mu.added, o.mu.loaded = scripts, len(list), true
	})
	return nil
}
