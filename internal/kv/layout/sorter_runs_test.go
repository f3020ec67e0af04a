package layout

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
)

func TestSorterKeepsTheLastVersionOfSimilarKeys(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	for _, c := range []struct{ ops, parts, valueBytes int }{{5000, 8, 4}, {40, 2, 12_000}} {
		batch := Payload{Buf: make([]byte, BatchHeader, 2<<20)} // one block
		last := map[string]string{}
		for i := range c.ops {
			key := ""
			for range c.parts {
				key += fmt.Sprint("a long run ", rng.IntN(2))
			}
			key += strings.Repeat("\x00", rng.IntN(3))
			last[key] = fmt.Sprintf("%*d", c.valueBytes, i)
			batch.SetRow([]byte(key), []byte(last[key]))
		}
		want := Payload{Buf: make([]byte, BatchHeader, 2<<20)} // one block
		for _, key := range slices.Sorted(maps.Keys(last)) {
			want.SetRow([]byte(key), []byte(last[key]))
		}
		got, n := new(Sorter).Sort(batch.Buf, batch.N)
		if n != want.N || !slices.Equal(got, want.Buf) {
			t.Errorf("%+v: wrong result with %d operations, want %d", c, n, want.N)
		}
	}
}
