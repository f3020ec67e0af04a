package kv

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"repld/internal/kv/layout"
	"repld/test/support/testenv"
)

// sizeFixture is a store whose records stay in flight until the test applies them.
type sizeFixture struct{ *uploadFixture }

func newSizeFixture(t *testing.T) sizeFixture {
	f := sizeFixture{newUploadFixture(t)}
	f.update((*Txn).RaiseFormat)
	return f
}

func (f sizeFixture) must(err error) {
	f.t.Helper()
	if err != nil {
		f.t.Fatal(err)
	}
}

// update is like record, but allows a record without effects.
func (f sizeFixture) update(fn func(*Txn) error) {
	f.t.Helper()
	x := f.q.Begin(t0)
	defer x.Abort()
	f.must(errors.Join(fn(x), x.CountBytes()))
	if effects := x.Effects(); effects != nil {
		x.Commit(f.log.add(x.RecordKind(), effects))
	}
}

func (f sizeFixture) setLimit(l SizeLimit) {
	f.update(func(x *Txn) error { return x.SetSizeLimit(l) })
	f.finishCount()
}

func (f sizeFixture) finishCount() {
	for f.apply(); !f.q.SizeStatus().Complete(); f.apply() {
		f.update(func(x *Txn) error { return x.CountNextRows(100) })
	}
}

// countProblem returns what verification reports about the byte count.
func (f sizeFixture) countProblem() string {
	f.apply()
	f.must(f.s.drainBuffer())
	c, err := newKeyChecker(engineOf(f.s).db)
	f.must(err)
	f.must(walkRows(engineOf(f.s).db, c.Add))
	for _, i := range c.End() {
		if i.ByteCount {
			return i.String()
		}
	}
	return ""
}

// putElement writes one row of the set at key, or deletes it if value is empty.
func putElement(x *Txn, key []byte, element byte, value []byte) error {
	e, _, err := x.Lookup(key)
	if err == nil && e.Type != TypeSet {
		e.Rows, _ = x.NewID()
		err = x.PutCollection(key, TypeSet, append(e.Rows.Append([]byte{layout.FlagRows}), 1), 0)
	}
	name := []byte{layout.NameMember, element}
	if len(value) == 0 {
		return errors.Join(err, x.DeleteRow(key, e.Rows, name))
	}
	return errors.Join(err, x.SetRow(key, e.Rows, name, value))
}

func randomSizeChange(x *Txn, r *rand.Rand) (err error) {
	db, key, value := r.IntN(3), []byte{'a' + byte(r.IntN(6))}, make([]byte, r.IntN(4)*50)
	x.SelectDB(db)
	switch n := r.IntN(200); {
	case n == 0:
		return x.Clear()
	case n < 4:
		return x.FlushDB()
	case n < 8:
		return x.SwapDB(db, 0)
	case n < 16:
		return x.MoveToDB(key, (db+1)%3)
	case n < 24:
		return x.Rename(key, []byte("renamed"))
	case n < 40:
		_, err = x.Delete(key)
	case n < 50:
		_, err = x.SetExpire(key, ms(time.Hour))
	case n < 80:
		return x.Set(key, value, ms(time.Duration(r.IntN(3))*time.Hour))
	default:
		return putElement(x, key, byte(r.IntN(5)), value)
	}
	return err
}

// The count equals a recount at every point of a scan that is interleaved with writes, sweeps,
// uploads, failovers and removals of the limit.
func TestByteCountEqualsRecount(t *testing.T) {
	testenv.Long(t)
	f, r := newSizeFixture(t), rand.New(rand.NewPCG(1, 2))
	checked := map[bool]int{} // by whether the scan was complete
	var upload *Upload
	for step := range 8000 {
		f.q.maxPointDeletes = 3
		switch n := r.IntN(100); {
		case n < 3:
			f.update(func(x *Txn) error { return x.SetSizeLimit(SizeLimit{Bytes: int64(n)}) })
		case n < 25:
			f.update(func(x *Txn) error { return x.CountNextRows(1 + r.IntN(6)) })
		case n < 33:
			ids, err := f.q.GarbageIDs(t0, 4)
			f.must(err)
			for _, id := range ids {
				f.update(func(x *Txn) error { _, err := x.SweepGarbage(id); return err })
			}
			rows, err := f.q.AbandonedKeyRows(t0, 4)
			f.must(err)
			for _, row := range rows {
				f.update(func(x *Txn) error { _, err := x.DropAbandonedKey(row); return err })
			}
		case n < 37 && upload == nil:
			upload = f.upload(make([]byte, 300))
		case n < 37:
			f.update(func(x *Txn) error { x.AttachUpload(upload); return x.Set([]byte("a"), upload.Value(), 0) })
			upload = nil
		case n < 45:
			if problem := f.countProblem(); problem != "" {
				t.Fatalf("step %d: %s", step, problem)
			}
			if size := f.q.SizeStatus(); size.Limit.IsSet() {
				checked[size.Complete()]++
			}
			if r.IntN(20) == 0 {
				f.q = f.s.NewEvaluator()
			}
		default:
			f.update(func(x *Txn) (err error) {
				for range 1 + r.IntN(3) {
					err = errors.Join(err, randomSizeChange(x, r))
				}
				return err
			})
		}
	}
	if checked[true] < 50 || checked[false] < 50 {
		t.Errorf("too few checks with a complete and an incomplete count: %v", checked)
	}
}

// These bytes are part of state version 3, and must not change.
func TestByteCountFormat(t *testing.T) {
	f := newSizeFixture(t)
	f.update(func(x *Txn) error {
		return errors.Join(x.Set([]byte("key"), []byte("value"), ms(time.Hour)), putElement(x, []byte("s"), 'm', []byte("1234")))
	})
	expect := func(row, want string) {
		t.Helper()
		f.apply()
		if got, _, err := f.s.appliedRow([]byte(row)); err != nil || string(got) != want {
			t.Errorf("row %q is %q (%v), want %q", row, got, err, want)
		}
	}
	expect("\x07ousage", "")
	expect("\x02\x00\x01\x01\x02", "")
	f.update(func(x *Txn) error {
		return x.SetSizeLimit(SizeLimit{Bytes: 100, Keys: []string{"c:*"}, Databases: []int{1}})
	})
	f.update(func(x *Txn) error { return x.CountNextRows(1) })
	expect("\x07oeviction", "\x00"+`{"size":100,"keys":["c:*"],"databases":[1]}`)
	expect("\x07ousage", "\x00\x09\x01key\x00")
	f.finishCount()
	expect("\x02\x00\x01\x01\x02", "\x0a")
	expect("\x07ousage", "\x00\x19") // 9 for the string, 6 + 10 for the set
}

func TestWrongByteCountIsRepaired(t *testing.T) {
	f := newSizeFixture(t)
	f.setLimit(SizeLimit{Bytes: 100})
	f.update(func(x *Txn) error { return putElement(x, []byte("s"), 'm', []byte("1234")) })
	for want, row := range map[string][]byte{"0 bytes are recorded": layout.SettingRow(layout.ByteCountSetting), "1 collections": layout.BytesRow(1)} {
		f.update(func(x *Txn) error {
			return errors.Join(x.size.storeTotal(f.q.size.Limit, f.q.size.ByteCount), x.setRaw(row, []byte{0, 0}))
		})
		if got := f.countProblem(); !strings.Contains(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
		f.update((*Txn).RestartByteCount)
		if f.finishCount(); f.countProblem() != "" {
			t.Errorf("after the repair: %s", f.countProblem())
		}
	}
}

func TestEvictionCandidates(t *testing.T) {
	f := newSizeFixture(t)
	f.setLimit(SizeLimit{Bytes: 100})
	evictable := func(db int, key []byte) bool { return db < 2 && bytes.HasPrefix(key, []byte("c")) }
	set := func(db int, key string, expireAt int64) {
		f.update(func(x *Txn) error { x.SelectDB(db); return x.Set([]byte(key), nil, expireAt) })
	}
	expectRewind := func(after string, want ExpiryCursor) {
		t.Helper()
		if got := f.q.WatchEvictable(evictable); got != want {
			t.Errorf("after %s, the cursor goes back to %q, want %q", after, got, want)
		}
	}
	expectRewind("a failover", ExpiryCursorAt(0))
	set(0, "lock", ms(time.Second))
	set(2, "c-protected", ms(time.Second))
	set(0, "c-permanent", 0)
	expectRewind("writes of protected keys", endOfExpiry)
	set(0, "c3", ms(3*time.Hour))
	set(1, "c2", ms(2*time.Hour))
	set(0, "c1", ms(time.Hour))
	expectRewind("writes of evictable keys", ExpiryCursorAt(ms(time.Hour)-1))
	f.apply()

	var all []EvictionCandidate
	for scan := (EvictionScan{Evictable: evictable, Bytes: 100, Keys: 10, Rows: 2}); !scan.From.AtEnd(); {
		found, next, err := f.s.EvictionCandidates(scan)
		f.must(err)
		all, scan.From = append(all, found...), next
	}
	set(0, "c1", 0)
	f.update(func(x *Txn) error { return x.SwapDB(1, 2) })
	expectRewind("SWAPDB", ExpiryCursorAt(0))
	var got []string
	for _, c := range all {
		f.update(func(x *Txn) error {
			_, key := x.KeyOf(c.Row)
			gone, err := x.Evict(c, evictable)
			got = append(got, fmt.Sprintf("%s %t", key, gone))
			return err
		})
	}
	if want := []string{"c1 false", "c2 false", "c3 true"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
