package conversion

import (
	"errors"
	"fmt"
	"maps"
	"testing"

	"repld/internal/kv"
	"repld/test/support/commandtest"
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
	c := collections{convert: func(x *kv.Txn, key []byte, limit int) (int, error) {
		e, _, err := x.Lookup(key)
		rows := min(limit, rowsEach-converted[e.Rows])
		converted[e.Rows] += rows
		inRecord += rows
		return rows, err
	}}
	advance := func(x *kv.Txn) error { _, err := c.advance(x); return err }
	h.Update(advance)
	h.Do("RENAME", "key1", "a")
	h.Do("DEL", "key2")
	h.Update(func(x *kv.Txn) error { return x.MoveToDB([]byte("key3"), 9) })
	for range 7 {
		inRecord = 0
		if h.Update(advance); inRecord > rowsPerRecord {
			t.Fatalf("%d rows in one record", inRecord)
		}
	}
	want := map[kv.ID]int{1: rowsEach, 3: rowsEach, 4: rowsEach}
	if !maps.Equal(converted, want) {
		t.Errorf("rows converted by ID: %v, want %v", converted, want)
	}
	h.Update(func(x *kv.Txn) error {
		err := advance(x)
		if x.Size() > 0 {
			t.Error("the conversion has not ended")
		}
		return err
	})
}

// A collection that cannot be converted delays no other, and stays pending until it can.
func TestFailingCollection(t *testing.T) {
	h := commandtest.New(t)
	for i := range 200 {
		h.Update(func(x *kv.Txn) error {
			edit, err := x.EditString(fmt.Append(nil, i+1), kv.String{}, 1<<20)
			return errors.Join(err, edit.Save(), x.ScheduleConversion(kv.IDRange{Next: 1, End: 201}))
		})
	}
	broken, converted, calls := map[string]bool{"3": true, "150": true}, map[string]bool{}, 0
	c := collections{convert: func(_ *kv.Txn, key []byte, _ int) (int, error) {
		if calls++; broken[string(key)] {
			return 0, kv.ErrCorrupt
		}
		converted[string(key)] = true
		return 1, nil
	}}
	// run does what the job does from one poll to the next, and returns the stored cursor.
	run := func() (pending kv.IDRange) {
		calls = 0
		for more := true; more; {
			h.Update(func(x *kv.Txn) error {
				more = c.finish(c.advance(x))
				pending, _ = x.Unconverted()
				return nil
			})
		}
		return pending
	}
	if pending := run(); pending.Next != 3 || len(converted) != 198 {
		t.Fatalf("%d converted, pending %v", len(converted), pending)
	}
	if run(); calls != 1 {
		t.Errorf("a retry visits %d collections", calls)
	}
	delete(broken, "3")
	if pending := run(); pending.Next != 150 {
		t.Errorf("after one repair, %v is pending", pending)
	}
	delete(broken, "150")
	if pending := run(); !pending.Empty() || len(converted) != 200 {
		t.Errorf("%d converted, pending %v", len(converted), pending)
	}
}
