package conversion

import (
	"errors"
	"fmt"
	"maps"
	"testing"

	"repld/internal/kv"
	"repld/internal/testutil/commandtest"
)

// Each value that has rows is converted completely and in bounded records, even if it is renamed or
// moved meanwhile. Deleted values and unused IDs are skipped.
func TestCollections(t *testing.T) {
	const rowsEach = 2*rowsPerRecord + 1
	h := commandtest.New(t)
	for i := range 4 {
		h.Update(func(x *kv.Txn) error {
			edit, err := x.EditString(fmt.Append(nil, "key", i+1), kv.String{}, 1<<20)
			return errors.Join(err, edit.Save(), x.ScheduleConversion(kv.IDRange{Next: 1, End: 1 << 40}))
		})
	}
	converted, inRecord := map[kv.ID]int{}, 0
	step := collections(func(x *kv.Txn, key []byte, limit int) (int, error) {
		e, _, err := x.Lookup(key)
		rows := min(limit, rowsEach-converted[e.Rows])
		converted[e.Rows] += rows
		inRecord += rows
		return rows, err
	})
	h.Update(step.Advance)
	h.Do("RENAME", "key1", "a")
	h.Do("DEL", "key2")
	h.Update(func(x *kv.Txn) error { return x.MoveToDB([]byte("key3"), 9) })
	for range 7 {
		inRecord = 0
		if h.Update(step.Advance); inRecord > rowsPerRecord {
			t.Fatalf("%d rows in one record", inRecord)
		}
	}
	want := map[kv.ID]int{1: rowsEach, 3: rowsEach, 4: rowsEach}
	if !maps.Equal(converted, want) {
		t.Errorf("rows converted by ID: %v, want %v", converted, want)
	}
	h.Update(func(x *kv.Txn) error {
		err := step.Advance(x)
		if x.Size() > 0 {
			t.Error("the conversion has not ended")
		}
		return err
	})
}
