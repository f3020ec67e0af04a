package keyrestore

import (
	"bytes"
	"slices"

	"repld/internal/base/slots"
	"repld/internal/kv"
	"repld/internal/kv/keychange"
	"repld/internal/operate/admin"
	"repld/internal/redis/glob"
)

// selection is the keys that a request names.
type selection struct {
	patterns  [][]byte
	databases []int      // in order
	slots     *slots.Set // nil for all
}

func checkDatabases(list []int) error {
	for _, db := range list {
		if db < 0 || db >= kv.Databases {
			return admin.UsageErrorf("database %d is not between 0 and %d", db, kv.Databases-1)
		}
	}
	return nil
}

// newSelection leaves out what a shard cannot serve: its history may be older than cluster mode.
func newSelection(patterns []string, databases []int, owned *slots.Set) selection {
	s := selection{slots: owned}
	for _, pattern := range patterns {
		s.patterns = append(s.patterns, []byte(pattern))
	}
	for db := range kv.Databases {
		isNamed := len(databases) == 0 || slices.Contains(databases, db)
		if isNamed && (db == 0 || owned == nil) {
			s.databases = append(s.databases, db)
		}
	}
	return s
}

func (s selection) has(n keychange.Name) bool {
	return slices.Contains(s.databases, n.Database) && s.matches([]byte(n.Key))
}

func (s selection) matches(key []byte) bool {
	isMatch := func(pattern []byte) bool {
		// As in KEYS, * also matches the empty key.
		return string(pattern) == "*" || glob.Match(pattern, key, false)
	}
	return slices.ContainsFunc(s.patterns, isMatch) && (s.slots == nil || s.slots.Contains(slots.Of(key)))
}

// prefixes returns ordered prefixes, of which each matching key has exactly one.
func (s selection) prefixes() (disjoint [][]byte) {
	var all [][]byte
	for _, pattern := range s.patterns {
		all = append(all, glob.LiteralPrefix(pattern))
	}
	slices.SortFunc(all, bytes.Compare)
	for _, prefix := range all {
		if n := len(disjoint); n == 0 || !bytes.HasPrefix(prefix, disjoint[n-1]) {
			disjoint = append(disjoint, prefix)
		}
	}
	return disjoint
}
