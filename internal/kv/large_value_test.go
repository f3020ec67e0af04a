package kv

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/internal/kv/layout"
	"repld/test/golden/oldrows"
	"repld/wal"
)

const chunkBytes = 1 << layout.ChunkBitsV2

// uploadFixture is a store whose records stay in flight until the test applies them.
type uploadFixture struct {
	t   *testing.T
	fs  vfs.FS
	s   *Store
	q   *Evaluator
	log frameBuilder
}

func newUploadFixture(t *testing.T) *uploadFixture {
	fs := vfs.NewMem()
	s := openTest(t, Options{FS: fs, MemTableBytes: 8 << 20})
	return &uploadFixture{t: t, fs: fs, s: s, q: s.NewEvaluator(), log: frameBuilder{t: t}}
}

// newOldFixture returns a fixture whose state has a frame of package oldrows.
func newOldFixture(t *testing.T, name string) *uploadFixture {
	l, f := newUploadFixture(t), oldrows.Frame(t, name)
	if err := l.s.Apply([]*wal.Frame{f}); err != nil {
		t.Fatal(err)
	}
	l.q, l.log.end = l.s.NewEvaluator(), f.End()
	return l
}

func (l *uploadFixture) record(fn func(x *Txn) error) {
	l.t.Helper()
	x := l.q.Begin(t0)
	defer x.Abort()
	if err := fn(x); err != nil {
		l.t.Fatal(err)
	}
	x.Commit(l.log.add(x.RecordKind(), x.Effects()))
}

func (l *uploadFixture) apply() {
	l.t.Helper()
	if f := l.log.cut(); f != nil {
		if err := l.s.Apply([]*wal.Frame{f}); err != nil {
			l.t.Fatal(err)
		}
		l.q.MarkApplied(l.s.Applied().LSN)
	}
}

func (l *uploadFixture) upload(value []byte) *Upload {
	l.t.Helper()
	u := NewUpload([]byte("k"), value)
	for u.Remaining() > 0 {
		l.record(func(x *Txn) error { return x.UploadNextPart(u) })
	}
	return u
}

// checkValue checks the value of a key through every read path.
func (l *uploadFixture) checkValue(key string, want []byte, expireAt int64) {
	l.t.Helper()
	x := l.q.Begin(t0)
	defer x.Abort()
	views := map[string]View{"a record": x}
	if l.q.InFlight() == 0 {
		v, pinned := l.s.View(t0), l.s.View(t0)
		defer func() { _, _ = v.Close(), pinned.Close() }()
		if err := pinned.Pin(); err != nil {
			l.t.Fatal(err)
		}
		views["a view"], views["a pinned view"] = v, pinned
	}
	for name, v := range views {
		e, ok, err := v.Get([]byte(key))
		if err != nil || ok != (want != nil) || !bytes.Equal(e.Value, want) || ok && (e.Type != TypeString || e.ExpireAt != expireAt) {
			l.t.Fatalf("%s, by %s: %v of %d bytes, expires %d, %t, %v; want %d bytes", key, name, e.Type, len(e.Value), e.ExpireAt, ok, err, len(want))
		}
		if got := content(l.t, v)[key]; got.value != string(want) {
			l.t.Fatalf("%s, by an iterator of %s: %d bytes, want %d", key, name, len(got.value), len(want))
		}
	}
}

// verify closes the store and verifies its files.
func (l *uploadFixture) verify() {
	l.t.Helper()
	if err := errors.Join(l.s.Flush(), l.s.Close()); err != nil {
		l.t.Fatal(err)
	}
	if r, err := VerifyDir(l.t.Context(), l.fs, "state", nil); err != nil {
		l.t.Fatal(err, r.Problems)
	}
}

func (l *uploadFixture) sweep() (swept int) {
	l.t.Helper()
	ids, err := l.q.GarbageIDs(t0, 100)
	if err != nil {
		l.t.Fatal(err)
	}
	for _, id := range ids {
		l.record(func(x *Txn) error { _, err := x.SweepGarbage(id); return err })
	}
	l.apply()
	return len(ids)
}

// An uploaded string reads as a single value, both in flight and applied. Unused chunks are swept,
// but never during the upload.
func TestLargeString(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	for _, size := range []int{1, chunkBytes - 1, chunkBytes, chunkBytes + 1, PartBytes, 2*PartBytes + 3*chunkBytes + 7} {
		l := newUploadFixture(t)
		value := make([]byte, size)
		for i := range value {
			value[i] = byte(rng.Uint32())
		}
		u := l.upload(value)
		l.apply()
		if n := l.sweep(); n != 0 {
			t.Fatalf("%d swept while a string was on its way", n)
		}
		l.checkValue("k", nil, 0)
		l.record(func(x *Txn) error { x.AttachUpload(u); return x.Set([]byte("k"), value, 0) })
		l.checkValue("k", value, 0)
		l.apply()
		l.checkValue("k", value, 0)
		l.record(func(x *Txn) error { _, err := x.SetExpire([]byte("k"), ms(1e9)); return err })
		l.record(func(x *Txn) error { return x.Rename([]byte("k"), []byte("other")) })
		l.checkValue("other", value, ms(1e9))
		l.apply()
		l.checkValue("other", value, ms(1e9))
		if n := l.sweep(); n != 0 {
			t.Fatalf("%d swept of a string that a key holds", n)
		}
		l.record(func(x *Txn) error { return x.Set([]byte("other"), []byte("short"), 0) })
		l.apply()
		if n := l.sweep(); n != 1 {
			t.Fatalf("%d swept of a string that no key holds", n)
		}
		l.checkValue("other", []byte("short"), 0)
		it := l.s.blockingReader().scan(rowRange{from: []byte{byte(layout.RowCollection)}, to: []byte{byte(layout.RowExpiry)}}, layout.RowHead)
		if it.Next() {
			t.Fatalf("rows are left: %x", it.key)
		}
		if err := it.Close(); err != nil {
			t.Fatal(err)
		}
		// Too late.
		l.record(func(x *Txn) error { x.AttachUpload(u); return x.Set([]byte("k"), value, 0) })
		u = l.upload(value)
		l.record(func(x *Txn) error { x.AttachUpload(u); return x.Set([]byte("again"), value, 0) })
		l.upload(value)
		l.apply()
		l.verify()
	}
}

// Set writes the whole string if the uploaded chunks are lost: after a FLUSHALL, even in the same
// record, and on a new active. Abandoned chunks are swept.
func TestLostUpload(t *testing.T) {
	l := newUploadFixture(t)
	value := bytes.Repeat([]byte("x"), 3*chunkBytes)
	u := l.upload(value)
	l.record(func(x *Txn) error { x.AttachUpload(u); _ = x.Clear(); return x.Set([]byte("same"), value, 0) })
	l.checkValue("same", value, 0)
	l.record(func(x *Txn) error { x.AttachUpload(u); return x.Set([]byte("later"), value, 0) })
	l.apply()
	l.checkValue("same", value, 0)
	l.checkValue("later", value, 0)
	u = l.upload(value)
	l.apply()
	l.q = l.s.NewEvaluator()
	l.record(func(x *Txn) error { x.AttachUpload(u); return x.Set([]byte("next"), value, 0) })
	l.apply()
	l.checkValue("next", value, 0)
	if n := l.sweep(); n != 1 {
		t.Fatalf("%d swept of what the active before had begun", n)
	}
	u = l.upload(value)
	l.apply()
	u.End()
	if n := l.sweep(); n != 1 {
		t.Fatalf("%d swept of what was given up", n)
	}
	l.verify()
}
