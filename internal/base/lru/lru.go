// Package lru provides a map that keeps its entries in the order of their last use, and the sum of
// their costs. Its owner decides when to evict.
package lru

import "iter"

// Map is a map in least-recently-used order. The zero value is empty. It is not safe for concurrent
// use.
type Map[K comparable, V any] struct {
	entries        map[K]*entry[K, V]
	oldest, newest *entry[K, V]
	cost           int64
}

type entry[K comparable, V any] struct {
	key          K
	value        V
	cost         int64
	older, newer *entry[K, V]
}

// Len returns the number of entries.
func (m *Map[K, V]) Len() int { return len(m.entries) }

// Peek returns the value of key without changing the order.
func (m *Map[K, V]) Peek(key K) (value V, ok bool) {
	if e := m.entries[key]; e != nil {
		return e.value, true
	}
	return value, false
}

// Get returns the value of key, and makes it the newest entry.
func (m *Map[K, V]) Get(key K) (value V, ok bool) {
	e := m.entries[key]
	if e == nil {
		return value, false
	}
	m.unlink(e)
	m.link(e, m.newest, nil)
	return e.value, true
}

// Put stores a value as the newest entry.
func (m *Map[K, V]) Put(key K, value V, cost int64) {
	e := m.detached(key, value, cost)
	m.link(e, m.newest, nil)
}

// PutOldest stores a value as the oldest entry.
func (m *Map[K, V]) PutOldest(key K, value V, cost int64) {
	e := m.detached(key, value, cost)
	m.link(e, nil, m.oldest)
}

// detached sets the entry of key and takes it out of the order.
func (m *Map[K, V]) detached(key K, value V, cost int64) *entry[K, V] {
	e := m.entries[key]
	if e != nil {
		m.unlink(e)
	} else {
		if m.entries == nil {
			m.entries = map[K]*entry[K, V]{}
		}
		e = &entry[K, V]{key: key}
		m.entries[key] = e
	}
	m.cost += cost - e.cost
	e.value, e.cost = value, cost
	return e
}

// Delete removes key, if it is present.
func (m *Map[K, V]) Delete(key K) {
	if e := m.entries[key]; e != nil {
		m.unlink(e)
		m.cost -= e.cost
		delete(m.entries, key)
	}
}

// Evict removes and returns the oldest entry if the total cost exceeds limit. It keeps the last
// entry, whatever that costs.
func (m *Map[K, V]) Evict(limit int64) (key K, value V, ok bool) {
	e := m.oldest
	if m.cost <= limit || e == m.newest {
		return key, value, false
	}
	m.Delete(e.key)
	return e.key, e.value, true
}

// Trim calls [Map.Evict] until it removes nothing.
func (m *Map[K, V]) Trim(limit int64) {
	for ok := true; ok; {
		_, _, ok = m.Evict(limit)
	}
}

// All iterates from the oldest entry to the newest. The map must not change meanwhile.
func (m *Map[K, V]) All() iter.Seq2[K, V] {
	return func(yield func(K, V) bool) {
		for e := m.oldest; e != nil && yield(e.key, e.value); {
			e = e.newer
		}
	}
}

func (m *Map[K, V]) link(e, older, newer *entry[K, V]) {
	m.join(older, e)
	m.join(e, newer)
}

func (m *Map[K, V]) unlink(e *entry[K, V]) { m.join(e.older, e.newer) }

// join makes two entries neighbors. nil stands for an end of the order.
func (m *Map[K, V]) join(older, newer *entry[K, V]) {
	if older == nil {
		m.oldest = newer
	} else {
		older.newer = newer
	}
	if newer == nil {
		m.newest = older
	} else {
		newer.older = older
	}
}
