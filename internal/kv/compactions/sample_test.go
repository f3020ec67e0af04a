package compactions

import "testing"

func TestSampleFollowsNoPeriod(t *testing.T) {
	for _, period := range []int{2, 3, 4} {
		var s Sample
		for i := range 100_000 {
			s.Add([]byte{byte(i % period)})
		}
		counts := make([]int, period)
		for _, key := range s.Keys {
			counts[key[0]]++
		}
		for _, n := range counts {
			if n < len(s.Keys)/period/2 || len(s.Keys) > sampleKeys || len(s.Keys) < sampleKeys/3 {
				t.Fatalf("the kinds of keys have %v", counts)
			}
		}
	}
}
