package seed

import (
	"bytes"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"testing"
)

// Add adds an example and REPLD_VARIANTS mutations of it to a fuzz target's corpus. The mutations
// depend only on Seed, so they can gate a change. Go's own fuzzer depends on timing and may find an
// old bug in any run.
func Add(f *testing.F, example ...any) {
	f.Helper()
	f.Add(example...)
	text := os.Getenv("REPLD_VARIANTS")
	if text == "" {
		return
	}
	n, err := strconv.Atoi(text)
	if err != nil {
		f.Fatalf("REPLD_VARIANTS: %v", err)
	}
	for _, variant := range variants(Seed(f), n, example) {
		f.Add(variant...)
	}
}

// variants returns n copies of example in which the byte slices and strings are mutated.
func variants(seed uint64, n int, example []any) [][]any {
	all := make([][]any, n)
	for i := range all {
		r := rand.New(rand.NewPCG(seed, uint64(i)))
		all[i] = slices.Clone(example)
		for j, value := range example {
			switch v := value.(type) {
			case []byte:
				all[i][j] = mutate(r, slices.Clone(v))
			case string:
				all[i][j] = string(mutate(r, []byte(v)))
			}
		}
	}
	return all
}

// boundaryValues are edge cases for lengths, counts and numbers, in binary and as text.
var boundaryValues = [][]byte{
	{0}, {1}, {0x7f}, {0x80}, {0xff}, {0xff, 0xff},
	make([]byte, 4), {0xff, 0xff, 0xff, 0x7f}, {0x7f, 0xff, 0xff, 0xff}, bytes.Repeat([]byte{0xff}, 4),
	make([]byte, 8), bytes.Repeat([]byte{0xff}, 8), append(bytes.Repeat([]byte{0xff}, 9), 1),
	[]byte("-1"), []byte("0"), []byte("4294967296"), []byte("9223372036854775807"), []byte("\r\n"), []byte(`""`),
}

// mutate makes one to four edits in b.
func mutate(r *rand.Rand, b []byte) []byte {
	for range 1 + r.IntN(4) {
		edge := boundaryValues[r.IntN(len(boundaryValues))]
		if len(b) == 0 {
			b = slices.Clone(edge)
			continue
		}
		from := r.IntN(len(b))
		to := from + 1 + r.IntN(min(len(b)-from, 1<<r.IntN(10)))
		switch r.IntN(8) {
		case 0:
			b[from] ^= 1 << r.IntN(8)
		case 1:
			b[from] = byte(r.Uint32())
		case 2:
			b[from] += byte(r.IntN(9) - 4)
		case 3:
			copy(b[from:], edge)
		case 4:
			b = slices.Insert(b, from, edge...)
		case 5:
			b = slices.Delete(b, from, to)
		case 6:
			b = slices.Insert(b, r.IntN(len(b)), slices.Clone(b[from:to])...)
		case 7:
			copy(b[r.IntN(len(b)):], b[from:to])
		}
	}
	return b
}
