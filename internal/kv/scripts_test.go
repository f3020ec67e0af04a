package kv

import (
	"testing"
	"time"

	"repld/internal/kv/layout"
	"repld/wal"
)

// An in-flight FLUSHALL does not hide an in-flight script from the same record or an earlier one.
func TestScriptsSurviveFlushAll(t *testing.T) {
	s := openTest(t, Options{})
	q := s.NewEvaluator()
	log := frameBuilder{t: t}
	record := func(fn func(x *Txn) error) {
		t.Helper()
		x := q.Begin(time.UnixMilli(1))
		if err := fn(x); err != nil {
			t.Fatal(err)
		}

		x.Commit(log.add(x.RecordKind(), x.Effects()))
		x.Abort()
	}
	one, two := [layout.SHABytes]byte{1}, [layout.SHABytes]byte{2}
	known := func(want int) {
		t.Helper()
		x := q.Begin(time.UnixMilli(1))
		defer x.Abort()
		n := 0
		for _, sha := range [][layout.SHABytes]byte{one, two} {
			if _, ok, err := x.Script(sha); err != nil {
				t.Fatal(err)
			} else if ok {
				n++
			}
		}
		if n != want {
			t.Fatalf("%d scripts are known, want %d", n, want)
		}
	}
	record(func(x *Txn) error { return x.StoreScript(one, []byte("return 1")) })
	record(func(x *Txn) error {
		if err := x.Set([]byte("k"), []byte("v"), 0); err != nil {
			return err
		}
		if err := x.StoreScript(two, []byte("return 2")); err != nil {
			return err
		}
		return x.Clear()
	})
	known(2)
	record(func(x *Txn) error { return x.DropScripts() })
	known(0)
	if err := s.Apply([]*wal.Frame{log.cut()}); err != nil {
		t.Fatal(err)
	}
	q.MarkApplied(s.Applied().LSN)
	known(0)
}

// Discarded records neither evict scripts nor make room for more than the limit.
func TestScriptEvictionFollowsCommits(t *testing.T) {
	s := openTest(t, Options{})
	q := s.NewEvaluator()
	log := frameBuilder{t: t}
	name := func(i int) scriptName { return scriptName{byte(i), byte(i >> 8)} }
	record := func(commit bool, fn func(x *Txn) error) {
		t.Helper()
		x := q.Begin(time.UnixMilli(1))
		defer x.Abort()
		if err := fn(x); err != nil {
			t.Fatal(err)
		}
		if commit {
			x.Commit(log.add(x.RecordKind(), x.Effects()))
		}
	}
	store := func(from, to int) func(x *Txn) error {
		return func(x *Txn) (err error) {
			for i := from; i < to && err == nil; i++ {
				err = x.StoreEvictableScript(name(i), []byte("return 1"), func(scriptName) {})
			}
			return err
		}
	}
	const most = MaxEvictableScripts
	record(true, store(0, most))
	record(false, store(2*most, 3*most-7))
	record(false, (*Txn).DropScripts)
	record(false, func(x *Txn) error { return x.StoreScript(name(2), nil) })
	record(true, func(x *Txn) error { return x.StoreScript(name(1), []byte("return 1")) })
	record(true, func(x *Txn) error { x.UseScript(name(0)); return store(most, most+10)(x) })
	record(false, func(x *Txn) error {
		for i := range 3 * most {
			if _, ok, err := x.Script(name(i)); err != nil || ok != (i <= 1 || i > 10 && i < most+10) {
				t.Errorf("script %d: stored %v, %v", i, ok, err)
			}
		}
		return nil
	})
}
