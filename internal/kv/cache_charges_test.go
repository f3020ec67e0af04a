package kv

import (
	"testing"

	"repld/internal/base/membudget"
)

func TestStoresChargeTheirCaches(t *testing.T) {
	var heap int64
	budget := membudget.New(membudget.Options{Total: 1 << 30, SetHeapLimit: func(n int64) { heap = n }})
	o := Options{Memory: budget, CacheBytes: 12 << 20, MemTableBytes: 1 << 20}
	const each = (12 + 3 + 2) << 20
	other, s := openTest(t, o), openTest(t, o)
	other.warm.Lock() // each store also divides its cache in the background
	defer other.warm.Unlock()
	s.warm.Lock()
	s.warm.charges.malloc = false
	s.warm.charges.divide(&o, 1, 0)
	before := heap
	s.warm.charges.divide(&o, maxBlockShares, 0)
	if got := budget.Usage().Caches; got != 2*each || heap != before+8<<20 {
		t.Errorf("caches of %d bytes; a larger block cache moved the heap limit by %d", got, heap-before)
	}
	before = heap
	s.warm.charges.malloc = true
	s.warm.charges.divide(&o, maxBlockShares, 1<<20)
	if got := budget.Usage().Caches; got != 2*each || heap != before-11<<20 {
		t.Errorf("caches of %d bytes; with cgo, the heap limit moved by %d", got, heap-before)
	}
	s.warm.Unlock()
	if err := s.Close(); err != nil || budget.Usage().Caches != each {
		t.Errorf("after closing one: %v, %+v", err, budget.Usage())
	}
}

func TestLargeRecordUsesUntouchedCache(t *testing.T) {
	for name, c := range map[string]struct {
		caches, untouched int64
		want              float64
	}{
		"empty":               {200, 200, 0.5},
		"full":                {200, 0, 1},
		"oversized and empty": {9000, 9000, 0.5},
		"oversized and used":  {9000, 8000, 1},
	} {
		u := membudget.Usage{Total: 500, Reserve: 100, Caches: c.caches, Working: 200}
		if got := chargedShare(u, c.untouched); got != c.want {
			t.Errorf("%s: got %v, want %v", name, got, c.want)
		}
	}
}
