package compactions

import (
	"bytes"
	"math"
)

const (
	sampleKeys = 32
	// maxSampledKey leaves out the keys that would make a sample large.
	maxSampledKey = 512
)

// Sample holds a few of the keys that it is given, each with about the same chance. The zero value
// is empty.
//
// The key that Add gets as its n-th is kept if the fraction of n times the golden ratio is below a
// limit, which is halved whenever the sample is full. Unlike every k-th, those follow no period of
// the keys, and unlike random ones, they repeat in a test.
type Sample struct {
	Keys [][]byte

	fractions []uint64 // of Keys
	last      uint64   // the fraction of the last key
	halvings  int
}

// Add copies key if it is chosen.
func (s *Sample) Add(key []byte) {
	const goldenFraction = 0x9e3779b97f4a7c15
	if s.last += goldenFraction; !s.admits(s.last) || len(key) > maxSampledKey {
		return
	}
	s.Keys, s.fractions = append(s.Keys, bytes.Clone(key)), append(s.fractions, s.last)
	if len(s.Keys) <= sampleKeys {
		return
	}
	s.halvings++
	kept := 0
	for i, fraction := range s.fractions {
		if s.admits(fraction) {
			s.Keys[kept], s.fractions[kept] = s.Keys[i], fraction
			kept++
		}
	}
	s.Keys, s.fractions = s.Keys[:kept], s.fractions[:kept]
}

func (s *Sample) admits(fraction uint64) bool { return fraction <= math.MaxUint64>>s.halvings }
