package lua

import (
	"maps"
	"math/rand/v2"
	"testing"
)

// TestTableEqualsMap alternates between filling and emptying a table, so that keys move between its
// two parts.
func TestTableEqualsMap(t *testing.T) {
	thread, r := New(), rand.New(rand.NewPCG(1, 2))
	tab, want := thread.NewTable(0, 0), map[int]float64{}
	for step := range 20_000 {
		key := r.IntN(80) - 5
		if filling := step/500%2 == 0; filling {
			want[key] = r.Float64()
			thread.RawSet(tab, Int(key), Number(want[key]))
		} else {
			delete(want, key)
			thread.RawSet(tab, Int(key), Nil())
			thread.RawSet(tab, Int(1000+step), Int(1)) // new keys force resizes
			thread.RawSet(tab, Int(1000+step), Nil())
		}
		got, pairs := map[int]float64{}, 0
		for k := range thread.Pairs(tab) {
			got[int(k.n)] = tab.get(k).n
			pairs++
		}
		if pairs != len(want) || !maps.Equal(got, want) {
			t.Fatalf("step %d: got %d pairs %v, want %v", step, pairs, got, want)
		}
		if n := thread.tableLength(tab); !tab.Item(n+1).IsNil() || n > 0 && tab.Item(n).IsNil() {
			t.Fatalf("step %d: %d is not a length of %v", step, n, want)
		}
	}
}
