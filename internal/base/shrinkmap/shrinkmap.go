// Package shrinkmap provides a map that shrinks when entries are deleted. A built-in map does not:
// its memory, and the time to iterate over it, depend on the largest size that it ever had.
package shrinkmap

import "maps"

// Map is a map whose capacity is proportional to its length. The zero value is empty. It is not
// safe for concurrent use.
type Map[K comparable, V any] struct {
	entries map[K]V
	peak    int // the greatest length of entries
}

// minPeak is the capacity up to which a map is not rebuilt.
const minPeak = 32

// Len returns the number of entries.
func (m *Map[K, V]) Len() int { return len(m.entries) }

// Get returns the value of key, or the zero value.
func (m *Map[K, V]) Get(key K) V { return m.entries[key] }

// Entries returns the entries for reading. The result is valid until the next change.
func (m *Map[K, V]) Entries() map[K]V { return m.entries }

// Put stores a value.
func (m *Map[K, V]) Put(key K, value V) {
	if m.entries == nil {
		m.entries = map[K]V{}
	}
	m.entries[key] = value
	m.peak = max(m.peak, len(m.entries))
}

// Delete removes key, in amortized constant time.
func (m *Map[K, V]) Delete(key K) {
	if delete(m.entries, key); m.peak > minPeak && len(m.entries) < m.peak/4 {
		smaller := make(map[K]V, len(m.entries))
		maps.Copy(smaller, m.entries)
		m.entries, m.peak = smaller, len(smaller)
	}
}
