package kv

// IDSet is a sparse bitmap of collection IDs. The zero value is empty.
type IDSet struct{ words map[ID]uint64 }

// Has reports whether s contains id. A nil set is empty.
func (s *IDSet) Has(id ID) bool { return s != nil && s.words[id/64]&(1<<(id%64)) != 0 }

// Add adds id to s.
func (s *IDSet) Add(id ID) { s.addWord(id/64, 1<<(id%64)) }

// AddAll adds the IDs of other to s.
func (s *IDSet) AddAll(other *IDSet) {
	for at, word := range other.words {
		s.addWord(at, word)
	}
}

func (s *IDSet) addWord(at ID, word uint64) {
	if s.words == nil {
		s.words = map[ID]uint64{}
	}
	s.words[at] |= word
}
