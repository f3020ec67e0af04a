package kv

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"testing"

	"repld/internal/kv/compactions"
	"repld/internal/kv/layout"
)

func flushed(t *testing.T, s *Store) {
	t.Helper()
	if err := s.Flush(); err != nil {
		t.Fatal(err)
	}
}

// reclaim runs two rounds, because the first counts the test's writes as load.
func reclaim(t *testing.T, s *Store) {
	t.Helper()
	if err := errors.Join(s.Reclaim(t.Context()), s.Reclaim(t.Context())); err != nil {
		t.Fatal(err)
	}
}

// The space of deleted keys comes back without further writes, and a few deletions rewrite nothing.
// Rule: R27.
func TestReclaimDeletedKeys(t *testing.T) {
	const keys = 1000
	for name, c := range map[string]struct {
		remove func(x *Txn) error
		left   float64
	}{
		"all":      {deleteEvery(1, keys), 0},
		"half":     {deleteEvery(2, keys), 0.5},
		"few":      {deleteEvery(100, keys), 1},
		"FLUSHALL": {(*Txn).Clear, 0},
	} {
		t.Run(name, func(t *testing.T) {
			s := openTest(t, Options{})
			w := &directWriter{frameBuilder{t: t}, s, s.NewEvaluator()}
			noise, value := rand.NewChaCha8([32]byte{}), make([]byte, 12<<10)
			for i := range keys {
				_, _ = noise.Read(value) // never fails
				w.do(func(x *Txn) error { return x.Set(fmt.Append(nil, i), value, 0) })
			}
			flushed(t, s)
			reclaim(t, s) // the sublevels of the load
			before := s.Metrics()
			w.do(c.remove)
			reclaim(t, s)
			after := s.Metrics()
			if left := float64(after.TableBytes) / float64(before.TableBytes); left > c.left+0.02 || c.left == 1 && after.Flushes > before.Flushes {
				t.Errorf("%.2f of the tables is left after %d flushes, want %.2f", left, after.Flushes-before.Flushes, c.left)
			}
		})
	}
}

// Rule: R27. Deletions count by their bytes, before and after a flush.
func TestReclaimWeighsDeletedRows(t *testing.T) {
	const small, large = 10_000, 24
	for name, c := range map[string]struct {
		suffix string
		flush  bool
		left   float64
	}{
		"large": {"small:large", false, 0}, "large and flushed": {"small:large", true, 0},
		"small in the same block": {"small", true, 1},
	} {
		t.Run(name, func(t *testing.T) {
			s := openTest(t, Options{})
			w := &directWriter{frameBuilder{t: t}, s, s.NewEvaluator()}
			w.do(func(x *Txn) (err error) {
				for i := 0; i < small && err == nil; i++ {
					err = x.Set(fmt.Append(nil, i, "small"), nil, 0)
				}
				return err
			})
			noise, value := rand.NewChaCha8([32]byte{}), make([]byte, 300<<10)
			for i := range large {
				_, _ = noise.Read(value) // never fails
				w.do(func(x *Txn) error { return x.Set(fmt.Append(nil, i, "small:large"), value, 0) })
			}
			if err := errors.Join(s.CompactAll(t.Context(), 1<<30, nil), s.refreshTables()); err != nil {
				t.Fatal(err)
			}
			w.do(func(x *Txn) (err error) {
				for i := 0; i < large && err == nil; i++ {
					_, err = x.Delete(fmt.Append(nil, i, c.suffix))
				}
				return err
			})
			if c.flush {
				flushed(t, s)
			}
			before := s.Metrics().TableBytes
			reclaim(t, s)
			after := s.Metrics().TableBytes
			if left := float64(after) / float64(before); left > c.left+0.02 || c.left == 1 && after != before {
				t.Errorf("%d of %d bytes are left", after, before)
			}
		})
	}
}

// Rule: R27. The former value of a key counts for one flush, however often the key is deleted.
func TestRepeatedDeletionsCauseOneFlush(t *testing.T) {
	s := openTest(t, Options{})
	w := &directWriter{frameBuilder{t: t}, s, s.NewEvaluator()}
	value := make([]byte, 100<<10)
	_, _ = rand.NewChaCha8([32]byte{}).Read(value) // never fails
	w.do(func(x *Txn) error { return x.Set([]byte("0"), value, 0) })
	flushed(t, s)
	for range 4 {
		for range 100 {
			w.do(deleteEvery(1, 1))
			w.do(func(x *Txn) error { return x.Set([]byte("0"), nil, 0) })
		}
		if err := s.refreshTables(); err != nil {
			t.Fatal(err)
		}
		reclaim(t, s)
	}
	if flushes := s.Metrics().Flushes; flushes > 2 {
		t.Errorf("%d flushes", flushes)
	}
}

func deleteEvery(step, keys int) func(*Txn) error {
	return func(x *Txn) (err error) {
		for i := 0; i < keys && err == nil; i += step {
			_, err = x.Delete(fmt.Append(nil, i))
		}
		return err
	}
}

// Long runs of tombstones are skipped from the second scan on. Scattered ones are compacted once
// they have cost enough.
func TestSkippedRows(t *testing.T) {
	const rows = 10_000
	name := func(i int) []byte { return binary.BigEndian.AppendUint32([]byte{layout.NameElement}, uint32(i)) }
	for _, keepEvery := range []int{1000, 10} {
		s := openTest(t, Options{MemTableBytes: 16 << 20})
		w := &directWriter{frameBuilder{t: t}, s, s.NewEvaluator()}
		var id ID
		w.do(func(x *Txn) (err error) {
			for id, err = x.NewID(); err == nil && x.changedRowCount() < rows; {
				err = x.SetRow(nil, id, name(x.changedRowCount()), nil)
			}
			return err
		})
		w.do(func(x *Txn) (err error) {
			for i := 0; i < rows && err == nil; i++ {
				if i%keepEvery != 0 {
					err = x.DeleteRow(nil, id, name(i))
				}
			}
			return err
		})
		want := rows / keepEvery
		walk := func(reverse, pin bool) uint64 {
			v, before, n := s.View(t0), s.Metrics().SkippedRows, 0
			err := s.DrainBuffer()
			if pin {
				err = v.Pin()
			}
			it := v.ScanRows(id, nil, []byte{0xff}, reverse)
			for it.Next() {
				n++
			}
			if err := errors.Join(err, it.Close(), v.Close()); err != nil || n != want {
				t.Fatalf("%d rows, %v", n, err)
			}
			return s.Metrics().SkippedRows - before
		}
		first := walk(false, false)
		reclaim(t, s)
		if first < rows/2 || s.Metrics().Flushes > 0 {
			t.Errorf("the first scan has skipped %d rows, which was enough for %d flushes", first, s.Metrics().Flushes)
		}
		if keepEvery == 10 {
			for range 100 {
				walk(false, false)
			}
			// A single table is only moved down, and Pebble drops its tombstones a moment later.
			if reclaim(t, s); s.Metrics().Flushes == 0 || s.Sublevels() > 0 {
				t.Errorf("after 100 scans, nothing is compacted: %+v", s.Metrics())
			}
		} else if n := walk(false, false) + walk(true, false) + walk(true, true); n > 100 {
			t.Errorf("one row in %d is left: later scans skip %d rows", keepEvery, n)
		}
		w.do(func(x *Txn) error { return x.SetRow(nil, id, name(505), nil) })
		want++
		walk(false, false)
	}
}

// The sublevels that Pebble leaves are compacted once reads have spent enough time on them.
func TestReadsPayForCompaction(t *testing.T) {
	s, c := openTest(t, Options{}), &frameBuilder{t: t}
	for range compactions.Sublevels / 2 {
		write(t, s, c, setKeys(10, 10))
		flushed(t, s)
	}
	reclaim(t, s)
	before := s.Sublevels()
	s.waste.RecordRead(100_000)
	reclaim(t, s)
	if after := s.Sublevels(); before != compactions.Sublevels/2 || after != 0 {
		t.Errorf("%d sublevels without reads, %d after many", before, after)
	}
}

func TestSublevelsAreCompactedAfterLoad(t *testing.T) {
	s, c := openTest(t, Options{MemTableBytes: 8 << 20}), &frameBuilder{t: t}
	value := make([]byte, 32<<10)
	for range compactions.Sublevels / 2 {
		write(t, s, c, func(x *Txn) (err error) {
			for i := 0; i < 40 && err == nil; i++ {
				_, _ = rand.NewChaCha8([32]byte{byte(i)}).Read(value)
				err = x.Set(fmt.Append(nil, i), value, 0)
			}
			return err
		})
		flushed(t, s)
	}
	var sublevels [2]int // in the round that follows the writes, and in the next
	for i := range sublevels {
		if err := s.Reclaim(t.Context()); err != nil {
			t.Fatal(err)
		}
		sublevels[i] = s.Sublevels()
	}
	if sublevels != [2]int{compactions.Sublevels / 2, 0} {
		t.Errorf("sublevels: %v", sublevels)
	}
}
