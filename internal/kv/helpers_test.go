package kv

import (
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/internal/kv/layout"
	"repld/wal"
)

// t0 is the time at which tests evaluate.
var t0 = time.UnixMilli(1_800_000_000_000)

// keyRow is the meta row of a key in database 0.
func keyRow(key []byte) []byte { return layout.AppendKeyRow(nil, 0, key) }

func ms(d time.Duration) int64 { return t0.Add(d).UnixMilli() }

func openTest(t testing.TB, o Options) *Store {
	t.Helper()
	if o.FS == nil {
		o.FS = vfs.NewMem()
	}
	if o.Dir == "" {
		o.Dir = "state"
	}
	if o.MemTableBytes == 0 {
		o.MemTableBytes = 1 << 20
	}
	if o.CacheBytes == 0 {
		o.CacheBytes = 4 << 20
	}
	if o.OnFatal == nil {
		o.OnFatal = func(err error) { t.Errorf("unexpected OnFatal: %v", err) }
	}
	s, err := Open(o)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = s.Close() })
	return s
}

// frameBuilder builds consecutive frames.
type frameBuilder struct {
	t    testing.TB
	end  wal.Position
	recs []wal.Record // records of the current frame
}

// add appends a record to the current frame and returns its LSN.
func (c *frameBuilder) add(kind wal.Kind, payload []byte) wal.LSN {
	lsn := c.end.LSN + wal.LSN(len(c.recs)) + 1
	c.recs = append(c.recs, wal.Record{LSN: lsn, Kind: kind, Payload: slices.Clone(payload)})
	return lsn
}

// cut finishes and returns the current frame, or nil if it is empty.
func (c *frameBuilder) cut() *wal.Frame {
	c.t.Helper()
	if len(c.recs) == 0 {
		return nil
	}
	f, err := wal.EncodeFrame(c.end, wal.FrameOptions{Epoch: 1, Codec: wal.CodecNone, Time: t0}, c.recs)
	if err != nil {
		c.t.Fatal(err)
	}
	c.recs, c.end = nil, f.End()
	return f
}

func (c *frameBuilder) frame(kind wal.Kind, payloads ...[]byte) *wal.Frame {
	c.t.Helper()
	for _, p := range payloads {
		c.add(kind, p)
	}
	return c.cut()
}

// effects evaluates fn alone on an applied store, and neither commits nor applies.
func effects(t testing.TB, s *Store, fn func(x *Txn) error) (wal.Kind, []byte) {
	t.Helper()
	x := s.NewEvaluator().Begin(t0)
	defer x.Abort()
	if err := fn(x); err != nil {
		t.Fatal(err)
	}
	return x.RecordKind(), x.Effects()
}

// write evaluates fn, and applies it as a frame of its own.
func write(t testing.TB, s *Store, c *frameBuilder, fn func(x *Txn) error) {
	t.Helper()
	if err := s.Apply([]*wal.Frame{c.frame(effects(t, s, fn))}); err != nil {
		t.Fatal(err)
	}
}

func setKeys(n, size int) func(x *Txn) error {
	return func(x *Txn) error {
		for i := range n {
			if err := x.Set(fmt.Appendf(nil, "key-%06d", i), make([]byte, size), 0); err != nil {
				return err
			}
		}
		return nil
	}
}

// content reads everything visible through a view, forwards and backwards.
func content(t testing.TB, v View) map[string]modelValue {
	t.Helper()
	got := map[string]modelValue{}
	var keys, back []string
	for _, reverse := range []bool{false, true} {
		it, err := v.Iter(RangeOptions{Reverse: reverse})
		if err != nil {
			t.Fatal(err)
		}
		for it.Next() {
			if reverse {
				back = append(back, string(it.Key()))
				continue
			}
			keys = append(keys, string(it.Key()))
			got[string(it.Key())] = modelValue{string(it.Entry().Value), it.Entry().ExpireAt}
		}
		if err := it.Err(); err != nil {
			t.Fatal(err)
		}
		if err := it.Close(); err != nil {
			t.Fatal(err)
		}
	}
	slices.Reverse(back)
	if !slices.IsSorted(keys) || !slices.Equal(keys, back) {
		t.Fatalf("iterators disagree or do not sort: %q and reversed %q", keys, back)
	}
	return got
}

type modelValue struct {
	value    string
	expireAt int64
}

// model is the expected content of each database in use, including expired keys.
type model []map[string]modelValue

func newModel(databases int) model {
	m := make(model, databases)
	for db := range m {
		m[db] = map[string]modelValue{}
	}
	return m
}

func (m model) clone() model {
	c := make(model, len(m))
	for db := range m {
		c[db] = maps.Clone(m[db])
	}
	return c
}

func (m model) check(t testing.TB, v View, what string) {
	t.Helper()
	now := v.Now().UnixMilli()
	was := v.SelectDB(0)
	defer v.SelectDB(was)
	for db, keys := range m {
		v.SelectDB(db)
		want := maps.Clone(keys)
		maps.DeleteFunc(want, func(_ string, e modelValue) bool { return layout.ExpiredAt(e.expireAt, now) })
		if got := content(t, v); !maps.Equal(got, want) {
			t.Fatalf("%s, database %d: got %v, want %v", what, db, got, want)
		}
		if n, err := v.Len(); err != nil || n != int64(len(keys)) {
			t.Fatalf("%s, database %d: Len = %d, %v, want %d", what, db, n, err, len(keys))
		}
	}
}
