package layout

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
)

// A sorted batch holds the last operation for each key, in key order. Small batches and batches
// with a range deletion are unchanged.
func TestSorter(t *testing.T) {
	rng := rand.New(rand.NewPCG(3, 4))
	var s Sorter
	for _, n := range []int{0, minSortOps - 1, minSortOps, 5000, 5001} {
		var p Payload
		p.Reset(make([]byte, 2<<20)) // one block
		want := map[string][]string{}
		for i := range n {
			key := fmt.Appendf(nil, "%d", rng.IntN(1000))
			if n%2 == 1 { // keys that differ at distant offsets
				key = fmt.Appendf(nil, "%d, with the same for long, %d%s", rng.IntN(10), rng.IntN(30), "\x00\x00"[:rng.IntN(3)])
			}
			if rng.IntN(4) == 0 {
				p.DeleteRow(AppendKeyRow(nil, 0, key))
				want[string(key)] = append(want[string(key)], "")
			} else {
				value := fmt.Appendf(nil, "value %d", i)
				p.SetMeta(TypeString, AppendKeyRow(nil, 0, key), value, 0)
				want[string(key)] = append(want[string(key)], string(value))
			}
		}
		batch := append(make([]byte, BatchHeader), p.Buf...)
		sorted, left := s.Sort(batch, p.N)
		got := map[string][]string{}
		var keys []string
		for rest := sorted[BatchHeader:]; len(rest) > 0; {
			op, after, err := NextOperation(rest)
			if err != nil {
				t.Fatal(err)
			}
			rest = after
			value := ""
			if op.Kind == KindSet {
				e, err := DecodeMeta(op.Value)
				if err != nil {
					t.Fatal(err)
				}
				value = string(e.Value)
			}
			keys = append(keys, string(op.Key))
			got[string(op.Key[1:])] = append(got[string(op.Key[1:])], value)
		}
		if n >= minSortOps {
			for key, values := range want {
				want[key] = values[len(values)-1:]
			}
		}
		if fmt.Sprint(got) != fmt.Sprint(want) || len(keys) != int(left) {
			t.Errorf("%d operations: %d are left, not the newest of each key", n, left)
		}
		if n >= minSortOps && !slices.IsSorted(keys) {
			t.Errorf("%d operations: not in order", n)
		}
		p.DeleteAllKeys()
		batch = append(make([]byte, BatchHeader), p.Buf...)
		if same, left := s.Sort(batch, p.N); left != p.N || len(same) != len(batch) || &same[0] != &batch[0] {
			t.Errorf("%d operations and a clear were moved", n)
		}
	}
}
