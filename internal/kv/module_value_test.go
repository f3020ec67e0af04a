package kv

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"slices"
	"testing"

	"repld/internal/kv/layout"
)

const testModule ModuleID = 0x0123456789abcc01

func newModuleFixture(t *testing.T, value []byte) *uploadFixture {
	l := newUploadFixture(t)
	l.record(func(x *Txn) error {
		return errors.Join(x.RaiseFormat(), x.EnableModule(testModule), x.PutModuleValue([]byte("k"), testModule, value, 0))
	})
	return l
}

func readModuleValue(v View) (layout.ModuleMeta, []byte, error) {
	e, _, err := v.Lookup([]byte("k"))
	if err != nil {
		return layout.ModuleMeta{}, nil, err
	}
	m, err := e.ModuleMeta()
	value, readErr := AppendModuleValue(nil, v, m)
	return m, value, errors.Join(err, readErr)
}

// edit applies edits to key k, and returns what it then holds and the size of the record.
func (l *uploadFixture) edit(edits ...Edit) (m layout.ModuleMeta, value []byte, logged int) {
	l.t.Helper()
	l.record(func(x *Txn) (err error) {
		if m, value, err = readModuleValue(x); err == nil {
			err = x.EditModuleValue([]byte("k"), m, value, edits, 0)
		}
		if err == nil {
			m, value, err = readModuleValue(x)
		}
		logged = len(x.Effects())
		return err
	})
	return m, value, logged
}

// drawEdits draws edits that often begin or end at the boundary of a chunk.
func drawEdits(rng *rand.Rand, m layout.ModuleMeta) (edits []Edit) {
	bounds := []int{m.Len(), 0}
	for _, c := range m.Chunks {
		bounds = append(bounds, bounds[len(bounds)-1]+c.Len)
	}
	points := make([]int, 2+2*rng.IntN(3))
	for i := range points {
		points[i] = bounds[rng.IntN(len(bounds))] + []int{0, 0, 1, -1, rng.IntN(3000)}[rng.IntN(5)]
		points[i] = min(max(points[i], 0), m.Len())
	}
	slices.Sort(points)
	for pair := range slices.Chunk(points, 2) {
		e := Edit{Start: pair[0], End: pair[rng.IntN(2)], Text: make([]byte, []int{0, 1, 900, 9000}[rng.IntN(4)])}
		for i := range e.Text {
			e.Text[i] = byte(rng.Uint32())
		}
		edits = append(edits, e)
	}
	return edits
}

func TestModuleValueBehavesLikeByteSlice(t *testing.T) {
	l, rng := newModuleFixture(t, nil), rand.New(rand.NewPCG(1, 2))
	var m layout.ModuleMeta
	var got, want []byte
	for step := range 1500 {
		edits := drawEdits(rng, m)
		for _, e := range slices.Backward(edits) {
			want = slices.Replace(want, e.Start, e.End, e.Text...)
		}
		if m, got, _ = l.edit(edits...); !bytes.Equal(got, want) {
			t.Fatalf("step %d: wrong value of %d bytes, want %d", step, len(got), len(want))
		}
		for i, c := range m.Chunks {
			if c.Len > maxChunkBytes || (c.Len < minChunkBytes && i < len(m.Chunks)-1) || c.Number > 127 {
				t.Fatalf("step %d: chunks %v", step, m.Chunks)
			}
		}
		if step%3 == 2 {
			l.apply()
		}
	}
	l.verify()
}

func TestSmallEditOfModuleValueLogsOneChunk(t *testing.T) {
	l := newModuleFixture(t, make([]byte, 1e6))
	for _, at := range []int{0, 500_000, 1e6} {
		if _, _, n := l.edit(Edit{Start: at, End: at + 1, Text: []byte("10")}); n > 5<<10 {
			t.Errorf("an edit at %d is logged as %d bytes", at, n)
		}
	}
}

func TestDamagedModuleValueIsReported(t *testing.T) {
	for name, damage := range map[string]func(x *Txn) error{
		"lost chunk":  func(x *Txn) error { return x.DeleteRow([]byte("k"), 1, layout.ChunkName(2)) },
		"short chunk": func(x *Txn) error { return x.SetRow([]byte("k"), 1, layout.ChunkName(2), []byte("x")) },
	} {
		l := newModuleFixture(t, make([]byte, 20_000))
		l.record(damage)
		l.apply()
		v := l.s.View(t0)
		if _, _, err := readModuleValue(v); !errors.Is(err, ErrInconsistent) {
			t.Errorf("read with a %s: %v", name, err)
		}
		if err := errors.Join(v.Close(), l.s.Flush(), l.s.Close()); err != nil {
			t.Fatal(err)
		}
		if _, err := VerifyDir(t.Context(), l.fs, "state", nil); !errors.Is(err, ErrInconsistent) {
			t.Errorf("VerifyDir with a %s: %v", name, err)
		}
	}
}

// A full disk admits the record.
func TestShorteningModuleValueShrinksData(t *testing.T) {
	for _, size := range []int{100, 20_000} {
		x := newModuleFixture(t, make([]byte, size)).q.Begin(t0)
		m, old, err := readModuleValue(x)
		err = errors.Join(err, x.EditModuleValue([]byte("k"), m, old, []Edit{{End: 10}}, 0))
		if effect, _ := x.SpaceEffect(); effect != Shrinks || err != nil {
			t.Errorf("%d bytes: effect %d, %v", size, effect, err)
		}
		x.Abort()
	}
}

func TestModuleValuesNeedSetting(t *testing.T) {
	l := newUploadFixture(t)
	refused := func(want error, fn func(x *Txn) error) {
		t.Helper()
		x := l.q.Begin(t0)
		defer x.Abort()
		if err := fn(x); !errors.Is(err, want) {
			t.Fatalf("got %v, want %v", err, want)
		}
	}
	enable := func(x *Txn) error { return x.EnableModule(testModule) }
	put := func(x *Txn) error { return x.PutModuleValue([]byte("k"), testModule, []byte("v"), 0) }
	var seen ModuleWrites
	disable := func(x *Txn) error { return x.DisableModule(testModule, seen) }

	refused(ErrModuleDisabled, put)
	l.record(func(x *Txn) error { seen = x.ModuleWrites(); return enable(x) })
	l.record(put)
	refused(ErrModuleInUse, disable)
	l.record(func(x *Txn) error { seen = x.ModuleWrites(); return x.Clear() })
	if l.apply(); !l.s.Modules().Has(testModule) {
		t.Fatal("the module is not enabled after a flush")
	}
	l.record(disable)
	refused(ErrModuleDisabled, put)
	if l.apply(); l.s.Modules() != "" {
		t.Fatalf("%q is still enabled", l.s.Modules())
	}
}
