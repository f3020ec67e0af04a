package kv

import "repld/internal/kv/layout"

// keyCounts returns the number of keys in each keyspace.
func (s *Store) keyCounts() (keys [layout.Keyspaces]int64) {
	for i := range keys {
		keys[i] = s.keys[i].Load()
	}
	return keys
}

// currentMapping returns the mapping from databases to keyspaces. If a commit is changing the
// mapping, it waits for that commit.
func (s *Store) currentMapping() (*layout.DBMapping, error) {
	for {
		if p := s.mapping.Load(); p != nil {
			return p, nil
		}
		if err := s.lockApply(); err != nil {
			return nil, err
		}
		s.apply.Unlock()
	}
}
