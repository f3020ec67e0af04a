package kv

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2"

	"repld/internal/kv/layout"
)

// tombstonesAt returns how many deleted rows a scan from the cursor steps over first.
func (f sizeFixture) tombstonesAt(c *rowCursor) int {
	f.must(f.s.drainBuffer())
	it, err := engineOf(f.s).db.NewIter(&pebble.IterOptions{LowerBound: []byte(c.from), UpperBound: []byte{c.from[0] + 1}})
	f.must(err)
	it.First()
	defer func() { f.must(it.Close()) }()
	return it.Stats().ForwardStepCount[pebble.InternalIterCall]
}

// R27: a job resumes after its last row, even if all rows have the same time.
func TestWorkResumesAtRow(t *testing.T) {
	const items, batch = 500, 50
	at := t0.UnixMilli()
	for name, c := range map[string]struct {
		work   Work
		create func(x *Txn, name []byte) error
		find   func(*Evaluator, time.Time, int) ([][]byte, error)
		remove func(*Txn, []byte) (bool, error)
	}{
		"keys": {WorkKeys, func(x *Txn, key []byte) error { return x.Set(key, nil, at) }, (*Evaluator).ExpiredKeyRows, (*Txn).DeleteExpired},
		"keys of two databases": {WorkKeys, func(x *Txn, key []byte) error {
			x.SelectDB(int(key[len(key)-1] % 2))
			return x.Set(key, nil, at)
		}, (*Evaluator).ExpiredKeyRows, (*Txn).DeleteExpired},
		"results":   {WorkResults, func(x *Txn, id []byte) error { return x.PutIdempotentResult(id, Result{ExpireAt: at}) }, (*Evaluator).ExpiredResults, (*Txn).DropExpiredResult},
		"abandoned": {WorkAbandoned, func(x *Txn, key []byte) error { return x.Set(key, nil, 0) }, (*Evaluator).AbandonedKeyRows, (*Txn).DropAbandonedKey},
	} {
		t.Run(name, func(t *testing.T) {
			f := newSizeFixture(t)
			for i := range items {
				f.update(func(x *Txn) error { return c.create(x, fmt.Append(nil, "item", i)) })
			}
			if c.work == WorkAbandoned {
				f.q.maxPointDeletes = 0
				f.update(func(x *Txn) error { x.SelectDB(1); return x.Set([]byte("stays"), nil, 0) })
				f.update((*Txn).FlushDB)
			}
			// removeSome handles only a part of what it finds, as a record that reaches its budget.
			removeSome := func() int {
				f.apply()
				found, err := c.find(f.q, t0, batch+7)
				f.must(err)
				found = found[:min(batch, len(found))]
				for _, item := range found {
					f.update(func(x *Txn) error { _, err := c.remove(x, item); return err })
				}
				f.q.Advance(c.work, len(found))
				f.apply()
				for _, cursor := range f.q.work.cursors(c.work) {
					if n := f.tombstonesAt(cursor); n > 2 {
						t.Fatalf("the next scan steps over %d deleted rows", n)
					}
				}
				return len(found)
			}
			f.apply()
			_, err := c.find(f.q, t0, batch)
			f.must(err)
			f.q.Skip(c.work, 0)
			removed := 0
			for range items / batch {
				removed += removeSome()
			}
			if removed != items-1 {
				t.Fatalf("%d items removed", removed)
			}
			f.q.Retry(c.work)
			if found, err := c.find(f.q, t0, batch); len(found) != 1 || err != nil {
				t.Errorf("the skipped item is not found again: %q, %v", found, err)
			}
		})
	}
}

// The cursor passes no key, whenever it was written and applied.
func TestExpiryCursorMissesNoKey(t *testing.T) {
	f, r := newSizeFixture(t), rand.New(rand.NewPCG(3, 4))
	expire := func() {
		rows, err := f.q.ExpiredKeyRows(t0, 1+r.IntN(4))
		f.must(err)
		rows = rows[:r.IntN(len(rows)+1)]
		for _, row := range rows {
			f.update(func(x *Txn) error { _, err := x.DeleteExpired(row); return err })
		}
		f.q.Advance(WorkKeys, len(rows))
	}
	for range 100 {
		for range 30 {
			switch r.IntN(4) {
			case 0:
				expire()
			case 1:
				f.apply()
			default:
				f.update(func(x *Txn) error {
					x.SelectDB(r.IntN(2))
					return x.Set(fmt.Append(nil, r.IntN(30)), nil, t0.UnixMilli()-r.Int64N(3))
				})
			}
		}
		for f.apply(); f.q.Backlog(WorkKeys).Due <= t0.UnixMilli(); f.apply() {
			expire()
		}
		if left := f.q.keys[0] + f.q.keys[1]; left != 0 {
			t.Fatalf("%d expired keys are left", left)
		}
	}
}

// Garbage is found in the order of its deletion, without a scan. Only a new active scans, once.
func TestGarbageQueue(t *testing.T) {
	f := newSizeFixture(t)
	f.setLimit(SizeLimit{Bytes: 1 << 20})
	for i := range 6 {
		f.update(func(x *Txn) error { return putElement(x, fmt.Append(nil, i+1), 'm', []byte("1234")) })
	}
	remove := func(keys ...string) {
		for _, key := range keys {
			f.update(func(x *Txn) error { _, err := x.Delete([]byte(key)); return err })
		}
	}
	expect := func(retained ID, want ...ID) {
		t.Helper()
		set := new(IDSet)
		set.Add(retained)
		if got, err := f.q.GarbageIDsExcept(set, 10); err != nil || !slices.Equal(got, want) {
			t.Fatalf("got %v, %v, want %v", got, err, want)
		}
	}
	sweep := func(ids ...ID) {
		for _, id := range ids {
			f.update(func(x *Txn) error { _, err := x.SweepGarbage(id); return err })
		}
		f.q.Advance(WorkGarbage, len(ids))
	}
	remove("5", "2", "4")
	f.apply()
	remove("1")
	if b := f.q.Backlog(WorkGarbage); b.Items != 4 || b.Bytes != 40 || b.Due != t0.UnixMilli() {
		t.Errorf("backlog %+v", b)
	}
	expect(2, 5, 4)
	f.q.Skip(WorkGarbage, 1)
	sweep(5)
	f.apply()
	expect(0, 1, 2)
	f.q.Retry(WorkGarbage)
	expect(0, 1, 2, 4)

	f.q = f.s.NewEvaluator()
	remove("6")
	f.apply()
	expect(0, 6, 1, 2, 4)
	sweep(6, 1, 2, 4)
	f.apply()
	if expect(0); f.q.Backlog(WorkGarbage) != (Backlog{Added: 1}) {
		t.Errorf("backlog %+v", f.q.Backlog(WorkGarbage))
	}
}

// R22: a record that sweeps many collections from the disk needs few restarts.
func TestSweepRestarts(t *testing.T) {
	const collections = 500
	s := openTest(t, Options{CacheBytes: 64 << 20})
	f := &uploadFixture{t: t, s: s, q: s.NewEvaluator(), log: frameBuilder{t: t}}
	value := make([]byte, 20_000)
	_, _ = rand.NewChaCha8([32]byte{}).Read(value)
	f.record(func(x *Txn) (err error) {
		for i := range collections {
			key := fmt.Append(nil, i)
			err = errors.Join(err, putElement(x, key, 'm', value))
			_, _ = x.Delete(key) // errors are sticky
		}
		return err
	})
	f.apply()
	if err := errors.Join(s.Flush(), s.Warm()); err != nil {
		t.Fatal(err)
	}
	q := s.NewEvaluator()
	ids, err := q.GarbageIDs(t0, collections)
	if err != nil || len(ids) != collections {
		t.Fatal(len(ids), err)
	}
	for restarts := range MaxRestarts / 4 {
		q.BeginNonblocking(restarts)
		x := q.Begin(t0)
		for _, id := range ids {
			if _, err := x.SweepGarbage(id); err != nil {
				break
			}
		}
		miss, missed := errors.AsType[*Miss](x.Missed())
		if x.Abort(); !missed && restarts > 0 {
			return
		} else if !missed || !miss.Fetch() {
			t.Fatal("the rows were not read from the disk")
		}
	}
	t.Fatal("too many restarts")
}

// An incomplete count is a lower bound. Once it reaches the limit, nothing may grow, not even the
// rows that it has not reached.
func TestLimitHoldsWhileCounting(t *testing.T) {
	f := newSizeFixture(t)
	f.update(func(x *Txn) error {
		return errors.Join(x.Set([]byte("a"), make([]byte, 200), 0), x.Set([]byte("z"), []byte("12"), 0),
			putElement(x, []byte("set"), 'm', []byte("12")))
	})
	f.update(func(x *Txn) error { _, err := x.SetExpire([]byte("set"), ms(time.Hour)); return err })
	f.update(func(x *Txn) error { return x.SetSizeLimit(SizeLimit{Bytes: 100}) })
	f.update(func(x *Txn) error { return x.CountNextRows(1) })
	size := f.q.SizeStatus()
	if size.Complete() || !size.Full() {
		t.Fatalf("status %+v", size)
	}
	for value, refused := range map[string]bool{"1": false, "21": false, "123": true} {
		for name, write := range map[string]func(*Txn) error{
			"string":  func(x *Txn) error { return x.Set([]byte("z"), []byte(value), 0) },
			"element": func(x *Txn) error { return putElement(x, []byte("set"), 'm', []byte(value)) },
		} {
			x := f.q.Begin(t0)
			if f.must(errors.Join(write(x), x.CountBytes())); x.ExceedsSizeLimit() != refused {
				t.Errorf("%s of %d bytes: refused is %t", name, len(value), !refused)
			}
			x.Abort()
		}
	}
	f.update(func(x *Txn) error { return x.Set([]byte("z"), []byte("12345"), ms(2*time.Hour)) })
	if got := f.q.UncountedGrowth(); got != 3 {
		t.Errorf("uncounted growth of %d bytes", got)
	}
	f.apply()
	all := func(int, []byte) bool { return true }
	found, _, err := f.s.EvictionCandidates(EvictionScan{Evictable: all, Count: size.ByteCount, Bytes: size.Excess(), Keys: 10, Rows: 10})
	if err != nil || len(found) != 1 {
		t.Errorf("a collection of unknown size is not evicted alone: %+v, %v", found, err)
	}
}

// A hash that clients write all the time always has a record in flight.
func TestBusyHashIsFound(t *testing.T) {
	f := newSizeFixture(t)
	write := func(x *Txn) error {
		return x.PutCollection([]byte("h"), TypeHash, binary.BigEndian.AppendUint64([]byte{layout.FlagTimes, 1}, uint64(t0.UnixMilli())), 0)
	}
	f.update(write)
	for range 2 {
		f.apply()
		f.update(write)
		if found, err := f.q.ExpiringHashes(t0, 10); err != nil || len(found) != 1 {
			t.Fatal(found, err)
		}
		f.q.Advance(WorkFields, 1)
	}
}

// Changing a key that has a TTL adds no work, so it must not slow writers down during a mass
// expiry.
func TestOnlyNewTTLsAddWork(t *testing.T) {
	f := newSizeFixture(t)
	for i := range int64(3) {
		f.update(func(x *Txn) error { return x.Set([]byte("counter"), nil, t0.UnixMilli()+1000+i/2) })
	}
	if added := f.q.Backlog(WorkKeys).Added; added != 1 {
		t.Errorf("%d items were added", added)
	}
}
