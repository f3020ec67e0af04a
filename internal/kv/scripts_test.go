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
	q := s.NewSequencer()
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
	record(func(x *Txn) error { return x.StoreScript(one, []byte("return 1"), true) })
	record(func(x *Txn) error {
		if err := x.Set([]byte("k"), []byte("v"), 0); err != nil {
			return err
		}
		if err := x.StoreScript(two, []byte("return 2"), true); err != nil {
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
