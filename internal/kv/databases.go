package kv

import "repld/internal/kv/layout"

// counts are the numbers of keys in all spaces.
func (s *Store) counts() (keys [layout.Spaces]int64) {
	for i := range keys {
		keys[i] = s.keys[i].Load()
	}
	return keys
}

// placesNow says where databases stand. While that changes it waits for the commit that does it.
func (s *Store) placesNow() (*layout.Places, error) {
	for {
		if p := s.places.Load(); p != nil {
			return p, nil
		}
		if err := s.lockApply(); err != nil {
			return nil, err
		}
		s.apply.Unlock()
	}
}
