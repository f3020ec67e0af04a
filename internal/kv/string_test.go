package kv

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"

	"repld/internal/kv/layout"
)

const smallChunk = 1 << layout.ChunkBits

func openK(v View) (String, error) {
	e, _, err := v.Lookup([]byte("k"))
	if err != nil {
		return String{}, err
	}
	return OpenString(v, e)
}

// setRange overwrites a part of key k, and returns the size of the record.
func (l *uploadFixture) setRange(offset int, part []byte) (logged int) {
	l.t.Helper()
	l.record(func(x *Txn) error {
		s, err := openK(x)
		if err != nil {
			return err
		}
		edit, err := x.EditString([]byte("k"), s, offset+len(part))
		if err != nil {
			return err
		}
		err = errors.Join(edit.WriteAt(part, offset), edit.Save())
		logged = len(x.Effects())
		return err
	})
	return logged
}

// A string in any form of version 2 behaves like a byte slice under edits at chunk boundaries.
func TestEditString(t *testing.T) {
	start := bytes.Repeat([]byte("abcdefg"), 10_000)
	for _, name := range []string{"inline-string", "uploaded-string"} {
		t.Run(name, func(t *testing.T) {
			l, rng, want := newOldFixture(t, name), rand.New(rand.NewPCG(1, 2)), bytes.Clone(start)
			l.checkValue("k", want, ms(1e9))
			edge := func(chunks int) int { return max(0, rng.IntN(chunks)*smallChunk+rng.IntN(5)-2) }
			for i := range 40 {
				offset, part := edge(20+i), bytes.Repeat([]byte{byte(i + 1)}, 1+edge(2))
				l.setRange(offset, part)
				want = append(want, make([]byte, max(0, offset+len(part)-len(want)))...)
				copy(want[offset:], part)
				if i%2 == 1 {
					l.apply()
				}
				l.checkValue("k", want, ms(1e9))

				x, from, got := l.q.Begin(t0), min(edge(20+i), len(want)), make([]byte, edge(3))
				s, err := openK(x)
				err = errors.Join(err, s.ReadAt(got, from))
				if x.Abort(); err != nil || !bytes.HasPrefix(append(want[from:], zeroChunk[:]...), got) {
					t.Fatalf("step %d: wrong %d bytes at %d, %v", i, len(got), from, err)
				}
			}
			l.verify()
		})
	}
}

// R22: a record holds the changed chunk, not the string.
func TestEditLogsOneChunk(t *testing.T) {
	l := newUploadFixture(t)
	l.record((*Txn).RaiseFormat)
	l.record(func(x *Txn) error { return x.Set([]byte("k"), make([]byte, maxInlineBytes+1), 0) })
	for _, offset := range []int{7, 500_000_000, 500_000_001, 100_000_000, MaxValueBytes - 1} {
		if n := l.setRange(offset, []byte("x")); n > smallChunk+100 {
			t.Errorf("one byte at %d is logged as %d", offset, n)
		}
	}
	l.apply()
	l.verify()
}

// A lost chunk is not mistaken for zeros.
func TestLostChunk(t *testing.T) {
	for _, lost := range []int{5, 9} {
		l := newUploadFixture(t)
		l.record((*Txn).RaiseFormat)
		l.setRange(5*smallChunk, []byte("x"))
		l.setRange(9*smallChunk, []byte("y"))
		l.record(func(x *Txn) error { return x.DeleteRow([]byte("k"), 1, layout.ChunkName(lost)) })
		l.apply()
		v := l.s.View(t0)
		if _, _, err := v.Get([]byte("k")); !errors.Is(err, ErrInconsistent) {
			t.Errorf("Get without chunk %d: %v", lost, err)
		}
		if err := errors.Join(v.Close(), l.s.Flush(), l.s.Close()); err != nil {
			t.Fatal(err)
		}
		if _, err := VerifyDir(t.Context(), l.fs, "state", nil); !errors.Is(err, ErrInconsistent) {
			t.Errorf("VerifyDir without chunk %d: %v", lost, err)
		}
	}
}

// R7: Get never combines the length or the chunks of different writes.
func TestGetDuringEdits(t *testing.T) {
	l := newUploadFixture(t)
	l.record((*Txn).RaiseFormat)
	value := func(n byte) []byte { return bytes.Repeat([]byte{n}, 5*smallChunk+int(n)) }
	var reader sync.WaitGroup
	var done atomic.Bool
	defer func() { done.Store(true); reader.Wait() }()
	reader.Go(func() {
		for !done.Load() && !t.Failed() {
			v := l.s.View(t0)
			if e, ok, err := v.Get([]byte("k")); err != nil || ok && !bytes.Equal(e.Value, value(e.Value[0])) {
				t.Errorf("a torn value of %d bytes, %v", len(e.Value), err)
			}
			_ = v.Close()
		}
	})
	for n := range byte(250) {
		l.setRange(0, value(n))
		l.apply()
	}
}
