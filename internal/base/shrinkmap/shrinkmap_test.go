package shrinkmap

import "testing"

func TestShrinks(t *testing.T) {
	const n, kept = 10_000, 3
	var m Map[int, int]
	for i := range n {
		m.Put(i, i+1)
	}
	for i := kept; i < n; i++ {
		m.Delete(i)
	}
	if m.Len() != kept || m.Get(kept-1) != kept || m.Get(kept) != 0 || m.peak > minPeak {
		t.Errorf("%v has room for %d", m.Entries(), m.peak)
	}
}
