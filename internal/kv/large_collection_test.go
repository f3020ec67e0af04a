package kv

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"errors"
	"math/rand/v2"
	"os"
	"strconv"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/internal/kv/layout"
	"repld/wal"
)

// directWriter evaluates records and applies each at once, as an active without standbys does.
type directWriter struct {
	frameBuilder
	s *Store
	q *Evaluator
}

// do evaluates and applies fn. It returns how long the evaluation blocked other writes, and how
// long Apply delayed all replies.
func (c *directWriter) do(fn func(x *Txn) error) (held, applied time.Duration) {
	c.t.Helper()
	return c.at(t0, fn)
}

// at is like do, but evaluates at the given time.
func (c *directWriter) at(now time.Time, fn func(x *Txn) error) (held, applied time.Duration) {
	c.t.Helper()
	began := time.Now()
	x := c.q.Begin(now)
	defer x.Abort()
	if err := fn(x); err != nil {
		c.t.Fatal(err)
	}
	payload, kind := bytes.Clone(x.Effects()), x.RecordKind()
	if payload == nil {
		return time.Since(began), 0
	}
	x.Commit(c.end.LSN + 1)
	held = time.Since(began)
	f := c.frame(kind, payload)
	began = time.Now()
	if err := c.s.Apply([]*wal.Frame{f}); err != nil {
		c.t.Fatal(err)
	}
	applied = time.Since(began)
	c.q.MarkApplied(f.End().LSN)
	return held, applied
}

// fill sets key to a hash of n fields of about 30 bytes each.
func (c *directWriter) fill(key []byte, n int) {
	lot := min(n, 10_000)
	var id ID
	for i := 0; i < n; i += lot {
		c.do(func(x *Txn) error {
			if i == 0 {
				var err error
				if id, err = x.NewID(); err != nil {
					return err
				}
				if err := x.SetRow(key, id, []byte{layout.NameOwner}, key); err != nil {
					return err
				}
			}
			for j := range lot {
				name := binary.BigEndian.AppendUint64([]byte{layout.NameField}, uint64(i+j)*0x9e3779b97f4a7c15)
				if err := x.SetRow(key, id, name, []byte("\x00a value of 16 B")); err != nil {
					return err
				}
			}
			body := binary.AppendUvarint(id.Append([]byte{layout.FlagRows}), uint64(i+lot))
			return x.PutCollection(key, TypeHash, body, 0)
		})
	}
}

// BenchmarkRemoveLarge measures how long renaming, deleting, expiring and sweeping a large
// collection block other writes, and how soon its disk space is freed. MEMBERS sets the size; the
// default is a million.
func BenchmarkRemoveLarge(b *testing.B) {
	members, err := strconv.Atoi(cmp.Or(os.Getenv("MEMBERS"), "1000000"))
	if err != nil {
		b.Fatal(err)
	}
	b.Run("delete", func(b *testing.B) {
		benchmarkRemoveLarge(b, members, func(c *directWriter, key []byte) (held, applied time.Duration) {
			return c.do(func(x *Txn) error { _, err := x.Delete(key); return err })
		})
	})
	b.Run("expiry", func(b *testing.B) {
		benchmarkRemoveLarge(b, members, func(c *directWriter, key []byte) (held, applied time.Duration) {
			c.do(func(x *Txn) error { _, err := x.SetExpire(key, ms(time.Second)); return err })
			later, began := t0.Add(time.Minute), time.Now()
			rows, err := c.q.ExpiredKeyRows(later, 1)
			if err != nil || len(rows) != 1 {
				b.Fatal(rows, err)
			}
			found := time.Since(began)
			held, applied = c.at(later, func(x *Txn) error { _, err := x.DeleteExpired(rows[0]); return err })
			return found + held, applied
		})
	})
}

func benchmarkRemoveLarge(b *testing.B, members int, remove func(c *directWriter, key []byte) (held, applied time.Duration)) {
	report := func(name string, d time.Duration) { b.ReportMetric(float64(d.Microseconds())/1000, name+"-ms") }
	large, other := []byte("large"), []byte("other")
	for b.Loop() {
		s := openTest(b, Options{FS: vfs.Default, Dir: b.TempDir(), MemTableBytes: 32 << 20, CacheBytes: 64 << 20})
		c := &directWriter{frameBuilder{t: b}, s, s.NewEvaluator()}
		c.fill(large, members)
		if err := s.Flush(); err != nil {
			b.Fatal(err)
		}
		full := s.Metrics().DiskBytes
		c.do(func(x *Txn) error { return x.Set(other, nil, 0) })
		held, applied := c.do(func(x *Txn) error { return x.Rename(large, other) })
		report("rename", held+applied)
		held, applied = remove(c, other)
		report("remove", held+applied)
		for range 10_000 { // the sweep runs among other writes
			c.do(func(x *Txn) error { return x.Set(other, nil, 0) })
		}
		ids, err := c.q.GarbageIDs(t0, 1)
		if err != nil || len(ids) != 1 {
			b.Fatal(ids, err)
		}
		held, applied = c.do(func(x *Txn) error { _, err := x.SweepGarbage(ids[0]); return err })
		report("sweep", held+applied)
		began := time.Now()
		if err := s.Reclaim(b.Context()); err != nil {
			b.Fatal(err)
		}
		for s.Metrics().DiskBytes > full/100 && full > 8<<20 && time.Since(began) < time.Minute {
			// Pebble removes files in the background without notification.
			time.Sleep(time.Millisecond)
		}
		report("space", time.Since(began))
		b.ReportMetric(float64(full)/1e6, "MB-before")
		b.ReportMetric(float64(s.Metrics().DiskBytes)/1e6, "MB-after")
		_ = s.Close()
	}
}

// BenchmarkSweep measures how long sweeping many small collections blocks other writes.
func BenchmarkSweep(b *testing.B) {
	const collections, members = 16, 1000
	s := openTest(b, Options{FS: vfs.Default, Dir: b.TempDir(), MemTableBytes: 32 << 20, CacheBytes: 64 << 20})
	c := &directWriter{frameBuilder{t: b}, s, s.NewEvaluator()}
	best := time.Hour
	for b.Loop() {
		for i := range collections {
			key := []byte{byte(i)}
			c.fill(key, members)
			c.do(func(x *Txn) error { _, err := x.Delete(key); return err })
		}
		if err := s.Flush(); err != nil {
			b.Fatal(err)
		}
		ids, err := c.q.GarbageIDs(t0, collections)
		if err != nil || len(ids) != collections {
			b.Fatal(ids, err)
		}
		held, _ := c.do(func(x *Txn) error {
			for _, id := range ids {
				if _, err := x.SweepGarbage(id); err != nil {
					return err
				}
			}
			return nil
		})
		best = min(best, held)
	}
	b.ReportMetric(float64(best.Microseconds())/1000, "held-ms")
}

// Reclaim frees the disk space of a large deleted collection and changes nothing else.
func TestReclaimDeletedCollection(t *testing.T) {
	s := openTest(t, Options{})
	c := &directWriter{frameBuilder{t: t}, s, s.NewEvaluator()}
	noise := make([]byte, 8<<10)
	rng := rand.NewChaCha8([32]byte{})
	fill := func(key string) {
		c.do(func(x *Txn) error {
			id, err := x.NewID()
			for i := range maxSweepPointDeletes + 1 {
				_, _ = rng.Read(noise) // never fails
				if err == nil {
					err = x.SetRow([]byte(key), id, binary.BigEndian.AppendUint32([]byte{layout.NameElement}, uint32(i)), noise)
				}
			}
			if err != nil {
				return err
			}
			return x.PutCollection([]byte(key), TypeList, binary.AppendUvarint(id.Append([]byte{layout.FlagRows}), maxSweepPointDeletes+1), 0)
		})
	}
	fill("stays")
	fill("goes")
	if err := s.Flush(); err != nil {
		t.Fatal(err)
	}
	c.do(func(x *Txn) error { _, err := x.Delete([]byte("goes")); return err })
	ids, err := c.q.GarbageIDs(t0, 10)
	if err != nil || len(ids) != 1 {
		t.Fatal(ids, err)
	}
	c.do(func(x *Txn) error { _, err := x.SweepGarbage(ids[0]); return err })
	if err := s.Reclaim(t.Context()); err != nil {
		t.Fatal(err)
	}
	for id, want := range map[ID]int{ids[0] - 1: maxSweepPointDeletes + 1, ids[0]: 0} {
		bytes, err := engineOf(s).db.EstimateDiskUsage(layout.AppendRowKey(nil, id, nil), layout.AppendRowKey(nil, id+1, nil))
		// The estimate includes one block of the rows around the range.
		if err != nil || (bytes > uint64(2*len(noise))) != (want > 0) {
			t.Errorf("collection %d: %d bytes, %v", id, bytes, err)
		}
		v := s.View(t0)
		it := v.ScanRows(id, nil, []byte{0xff}, false)
		n := 0
		for it.Next() {
			n++
		}
		if err := errors.Join(it.Close(), v.Close()); err != nil || n != want {
			t.Errorf("collection %d: %d rows, %v, want %d", id, n, err, want)
		}
	}
}
