package tables

import (
	"math/rand/v2"
	"testing"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/bloom"

	"repld/test/support/seed"
)

func TestFilterAgreesWithPebble(t *testing.T) {
	rng := rand.New(rand.NewPCG(seed.Seed(t), 0))
	rows := make([][]byte, 20_000)
	for i := range rows {
		for range rng.IntN(20) {
			rows[i] = append(rows[i], byte(rng.Uint32()))
		}
	}
	for _, policy := range []bloom.FilterPolicy{1, FilterPolicy, 16} {
		for _, added := range []int{1, 100, 10_000} {
			w := policy.NewWriter(pebble.TableFilter)
			for _, row := range rows[:added] {
				w.AddKey(row)
			}
			stored := w.Finish(nil)
			list := []*table{{}}
			list[0].filter.Store(parseFilter(stored))
			for _, row := range rows {
				if want := policy.MayContain(pebble.TableFilter, stored, row); askFilters(list, row).has(0) == want {
					t.Fatalf("%d rows of %d bits: Pebble says %t for %q", added, policy, want, row)
				}
			}
			if parseFilter(stored[1:]) != nil {
				t.Error("a truncated filter is accepted")
			}
		}
	}
}
