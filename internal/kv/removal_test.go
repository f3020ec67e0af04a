package kv

import (
	"fmt"
	"testing"

	"repld/internal/kv/layout"
	"repld/wal"
)

// Deleting a collection of any size only marks its rows as garbage. A range deletion would force
// the next reader to sort all range deletions again.
func TestDeleteOnlyMarksGarbage(t *testing.T) {
	s := openTest(t, Options{})
	q := s.NewEvaluator()
	x := q.Begin(t0)
	id, err := x.NewID()
	if err != nil {
		t.Fatal(err)
	}
	for i := range 3 * maxSweepPointDeletes {
		if err := x.SetRow([]byte("large"), id, fmt.Appendf(nil, "%c%d", layout.NameElement, i), nil); err != nil {
			t.Fatal(err)
		}
	}
	if err := x.PutCollection([]byte("large"), TypeList, body(id, 3*maxSweepPointDeletes), 0); err != nil {
		t.Fatal(err)
	}
	c := &frameBuilder{t: t}
	x.Commit(c.add(x.RecordKind(), x.Effects()))
	x = q.Begin(t0)
	defer x.Abort()
	if existed, err := x.Delete([]byte("large")); !existed || err != nil {
		t.Fatal(existed, err)
	}
	ops := 0
	if err := layout.WalkEffects(wal.Record{Kind: x.RecordKind(), Payload: x.Effects()}, func(e layout.Effect) error {
		if ops++; e.Op == layout.OpSweep || e.Row == layout.RowCollection {
			t.Errorf("the record has %v of a row of class %02x", e.Op, byte(e.Row))
		}
		return nil
	}); err != nil {
		t.Fatal(err)
	}
	if ops == 0 || ops > 4 {
		t.Errorf("%d operations", ops)
	}
}
