package kv

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/internal/kv/layout"
	"repld/test/support/crashmem"
	"repld/wal"
)

// rowsModelEntry is the expected value of a key: a string, or a collection with rows.
type rowsModelEntry struct {
	text string
	rows map[string]string // nil: a string
	id   ID
}

type rowsModel map[string]rowsModelEntry

func (m rowsModel) clone() rowsModel {
	c := maps.Clone(m)
	for k, s := range c {
		s.rows = maps.Clone(s.rows)
		c[k] = s
	}
	return c
}

func body(id ID, n int) []byte {
	return binary.AppendUvarint(id.Append([]byte{layout.FlagRows}), uint64(n))
}

// check compares every collection, forwards, backwards and row by row.
func (m rowsModel) check(t *testing.T, v View, what string) {
	t.Helper()
	for i := range 6 {
		key := fmt.Appendf(nil, "k%d", i)
		want, there := m[string(key)]
		e, ok, err := v.Get(key)
		if err != nil || ok != there || ok && (want.rows == nil) != (e.Type == TypeString) {
			t.Fatalf("%s: %s: %+v %v %v, want %+v", what, key, e, ok, err, want)
		}
		if !ok || want.rows == nil {
			if ok && string(e.Value) != want.text {
				t.Fatalf("%s: %s holds %q, want %q", what, key, e.Value, want.text)
			}
			continue
		}
		id := e.Rows
		for _, reverse := range []bool{false, true} {
			got, names := map[string]string{}, []string{}
			it := v.ScanRows(id, []byte{layout.NameMember}, []byte{layout.NameMember + 1}, reverse)
			for it.Next() {
				got[string(it.Name())] = string(it.Value())
				names = append(names, string(it.Name()))
			}
			if err := it.Close(); err != nil {
				t.Fatal(err)
			}
			if reverse {
				slices.Reverse(names)
			}
			if !slices.IsSorted(names) || !maps.Equal(got, want.rows) {
				t.Fatalf("%s: %s (reverse %v): rows %q, want %q", what, key, reverse, got, want.rows)
			}
		}
		name := []byte{layout.NameMember, byte('a' + i)}
		value, ok, err := v.Row(id, name)
		if w, there := want.rows[string(name)]; err != nil || ok != there || string(value) != w {
			t.Fatalf("%s: row %q of %s: %q %v %v, want %q %v", what, name, key, value, ok, err, w, there)
		}
	}
}

// change performs a random operation on a key in both the Txn and the model.
func (m rowsModel) change(t *testing.T, rng *rand.Rand, x *Txn) {
	t.Helper()
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	key := fmt.Sprintf("k%d", rng.IntN(6))
	s, there := m[key]
	switch n := rng.IntN(40); {
	case n == 0:
		must(x.Clear())
		clear(m)
	case n < 4:
		_, err := x.Delete([]byte(key))
		must(err)
		delete(m, key)
	case n < 7:
		must(x.Set([]byte(key), []byte(key+"!"), 0))
		m[key] = rowsModelEntry{text: key + "!"}
	case n < 10:
		to := fmt.Sprintf("k%d", rng.IntN(6))
		if !there || to == key {
			return
		}
		_, err := x.Delete([]byte(to))
		must(err)
		must(x.Rename([]byte(key), []byte(to)))
		delete(m, key)
		m[to] = s
	case n < 12:
		_, err := x.SetExpire([]byte(key), ms(1e12))
		must(err)
	default:
		if !there || s.rows == nil {
			id, err := x.NewID()
			must(err)
			s = rowsModelEntry{rows: map[string]string{}, id: id}
			must(x.SetRow([]byte(key), id, []byte{layout.NameOwner}, []byte(key)))
		}
		for range 1 + rng.IntN(5) {
			name := string([]byte{layout.NameMember, byte('a' + rng.IntN(8))})
			if rng.IntN(3) == 0 {
				must(x.DeleteRow([]byte(key), s.id, []byte(name)))
				delete(s.rows, name)
				continue
			}
			value := fmt.Sprint(rng.IntN(1000))
			must(x.SetRow([]byte(key), s.id, []byte(name), []byte(value)))
			s.rows[name] = value
		}
		must(x.PutCollection([]byte(key), TypeSet, body(s.id, len(s.rows)), 0))
		m[key] = s
	}
}

// TestRows checks collections against a model. A write sees every earlier write, and a reader sees
// the applied state. A crash leaves an earlier state, from which the log restores the rest. Deleted
// collections leave no rows.
func TestRows(t *testing.T) {
	seeds := uint64(20)
	if testing.Short() {
		seeds = 2
	}
	for seed := range seeds {
		t.Run(fmt.Sprint("seed", seed), func(t *testing.T) { testRows(t, seed) })
	}
}

func testRows(t *testing.T, seed uint64) {
	rng := rand.New(rand.NewPCG(seed, 11))
	fs := crashmem.New()
	s := openTest(t, Options{FS: fs, MemTableBytes: 64 << 10})
	q := s.NewEvaluator()
	log := frameBuilder{t: t}
	newest, history := rowsModel{}, map[wal.Position]rowsModel{{}: {}}
	var frames []*wal.Frame
	applied := 0
	record := func(x *Txn) {
		if p := x.Effects(); p != nil {
			if err := layout.WalkEffects(wal.Record{Kind: x.RecordKind(), Payload: p}, func(layout.Effect) error { return nil }); err != nil {
				t.Fatal(err)
			}
			x.Commit(log.add(x.RecordKind(), p))
		}
		x.Abort()
	}
	apply := func(n int) {
		if err := s.Apply(frames[applied : applied+n]); err != nil {
			t.Fatal(err)
		}
		applied += n
		if rng.IntN(4) > 0 {
			q.MarkApplied(s.Applied().LSN)
		}
		v := s.View(t0)
		history[s.Applied()].check(t, v, "applied state")
		if rng.IntN(10) == 0 {
			if err := v.Pin(); err != nil {
				t.Fatal(err)
			}
			history[s.Applied()].check(t, v, "pinned state")
		}
		_ = v.Close()
	}
	cut := func() {
		if f := log.cut(); f != nil {
			frames = append(frames, f)
			history[f.End()] = newest.clone()
		}
	}
	sweep := func() {
		ids, err := q.GarbageIDs(t0, 5)
		if err != nil {
			t.Fatal(err)
		}
		x := q.Begin(t0)
		for _, id := range ids {
			if _, err := x.SweepGarbage(id); err != nil {
				t.Fatal(err)
			}
		}
		record(x)
	}
	for range 800 {
		switch n := rng.IntN(100); {
		case n < 60:
			x, m := q.Begin(t0), newest.clone()
			for range 1 + rng.IntN(4) {
				m.change(t, rng, x)
			}
			m.check(t, x, "txn")
			if rng.IntN(8) == 0 {
				x.Abort()
				continue
			}
			record(x)
			newest = m
		case n < 80:
			cut()
		case n < 94:
			apply(rng.IntN(len(frames) - applied + 1))
		case n < 98:
			sweep()
		case n == 98:
			if err := s.Flush(); err != nil {
				t.Fatal(err)
			}
		default:
			crashed := openTest(t, Options{FS: fs.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: rng.IntN(101), RNG: rng}), MemTableBytes: 64 << 10})
			v := crashed.View(t0)
			history[crashed.Applied()].check(t, v, "recovered state")
			_ = v.Close()
			if err := crashed.Apply(frames[:applied]); err != nil {
				t.Fatal(err)
			}
			if a, b := digest(t, s), digest(t, crashed); a != b {
				t.Fatalf("digests differ: live %+v, recovered %+v", a, b)
			}
			_ = crashed.Close()
		}
	}
	settle := func() {
		cut()
		apply(len(frames) - applied)
		q.MarkApplied(s.Applied().LSN)
	}
	settle()
	for range 6 {
		sweep()
		settle()
	}
	if n := q.InFlight(); n != 0 || q.overlay.rows.Len() != 0 {
		t.Fatalf("overlay holds %d records, %d rows after all was applied", n, q.overlay.rows.Len())
	}
	if err := errors.Join(s.Flush(), s.Close()); err != nil {
		t.Fatal(err)
	}
	rep, err := VerifyDir(context.Background(), fs, "state", nil)
	if err != nil {
		t.Fatalf("verify: %+v, %v", rep, err)
	}
	const ownRows = 3 // the state version, the key count and the next collection ID
	if len(newest) == 0 && rep.Digest.Rows > ownRows {
		t.Fatalf("%d rows are left of nothing", rep.Digest.Rows)
	}
}
