package layout

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"testing"
)

// replayBatch returns the rows that a batch leaves, and its number of operations.
func replayBatch(t *testing.T, batch []byte) (rows map[string]string, n uint32) {
	rows = map[string]string{}
	for rest := batch[BatchHeader:]; len(rest) > 0; n++ {
		op, after, err := NextOperation(rest)
		switch {
		case err != nil:
			t.Fatal(err)
		case op.Kind == KindRangeDelete:
			maps.DeleteFunc(rows, func(key, _ string) bool {
				return key >= string(op.Key) && key < string(op.Value)
			})
		case op.Kind == KindSet:
			rows[string(op.Key)] = string(op.Value)
		default:
			rows[string(op.Key)] = "deleted"
		}
		rest = after
	}
	return rows, n
}

func TestDroppingSupersededValuesKeepsTheResult(t *testing.T) {
	rng := rand.New(rand.NewPCG(3, 4))
	for _, names := range []int{1, 10, 1000} {
		p := Payload{Buf: make([]byte, BatchHeader, 2<<20)} // one block
		for i := range 5000 {
			id := ID(1 + rng.IntN(3))
			row := AppendRowKey(nil, id, fmt.Append(nil, rng.IntN(names)))
			switch dice := rng.IntN(1000); {
			case dice == 0:
				p.DeleteRows(id)
			case dice < 100:
				p.DeleteRow(row)
			default:
				p.SetRow(row, fmt.Appendf(nil, "%*d", rng.IntN(3*minSupersededBytes), i))
			}
		}
		want, _ := replayBatch(t, p.Buf)
		batch, dropped := DropSuperseded(p.Buf)
		got, n := replayBatch(t, batch)
		if dropped == 0 || n != p.N-dropped || !maps.Equal(got, want) {
			t.Errorf("%d names: wrong result with %d operations, %d dropped", names, n, dropped)
		}
	}
}
