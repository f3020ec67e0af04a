package kv

import (
	"errors"
	"strings"
	"testing"
	"time"

	"repld/internal/kv/layout"
	"repld/wal"
)

// A library and its functions are visible before and after they are applied, survive FLUSHALL, and
// are deleted together.
func TestLibraries(t *testing.T) {
	s := openTest(t, Options{})
	q := s.NewEvaluator()
	log := frameBuilder{t: t}
	record := func(fn func(x *Txn) error) {
		t.Helper()
		x := q.Begin(time.UnixMilli(1))
		defer x.Abort()
		if err := fn(x); err != nil {
			t.Fatal(err)
		}
		x.Commit(log.add(x.RecordKind(), x.Effects()))
	}
	check := func(b Libraries, want string) {
		t.Helper()
		var got []string
		for _, f := range []string{"f", "g", "h"} {
			library, sha, ok, err := b.Function(f)
			if err != nil {
				t.Fatal(err)
			}
			if ok {
				got = append(got, f+"="+string(library))
				if source, ok, err := b.Library(string(library)); err != nil || !ok || sha != sourceSHA(source) {
					t.Fatalf("library %s: %q, %v, %v", library, source, ok, err)
				}
			}
		}
		if err := b.EachLibrary(func(name, source []byte) error {
			got = append(got, string(name)+":"+string(source))
			return nil
		}); err != nil {
			t.Fatal(err)
		}
		if all := strings.Join(got, " "); all != want {
			t.Fatalf("%s; want %s", all, want)
		}
	}
	now := func(want string) {
		t.Helper()
		x := q.Begin(time.UnixMilli(1))
		defer x.Abort()
		check(x, want)
	}
	record(func(x *Txn) error { return x.SetLibrary("one", []byte("1"), []string{"f", "g"}) })
	record(func(x *Txn) error {
		if err := x.SetLibrary("two", []byte("2"), []string{"h"}); err != nil {
			return err
		}
		return x.Clear()
	})
	now("f=one g=one h=two one:1 two:2")
	record(func(x *Txn) error { return x.SetLibrary("one", []byte("3"), []string{"g"}) })
	now("g=one h=two one:3 two:2")
	if err := s.Apply([]*wal.Frame{log.cut()}); err != nil {
		t.Fatal(err)
	}
	q.MarkApplied(s.Applied().LSN)
	now("g=one h=two one:3 two:2")
	v := s.View(time.UnixMilli(1))
	defer v.Close()
	check(v, "g=one h=two one:3 two:2")
	if err := v.Pin(); err != nil {
		t.Fatal(err)
	}
	record(func(x *Txn) error { return x.DeleteLibrary("one") })
	now("h=two two:2")
	record(func(x *Txn) error { return x.DropLibraries() })
	now("")
	check(v, "g=one h=two one:3 two:2")
}

// Reading a malformed library returns an error that names it, and a record that contains one is
// rejected.
func TestDamagedLibrary(t *testing.T) {
	for _, c := range []struct {
		row   []byte
		value string
		want  string
	}{
		{layout.LibraryRow("lib"), "", "library lib: "},
		{layout.LibraryRow("lib"), "\x01source", "version 1"},
		{layout.FunctionRow("f"), "\x00short", "function f: "},
		{layout.FunctionRow("f"), "\x05", "version 5"},
	} {
		get := rowGetter(func([]byte) ([]byte, bool, error) { return []byte(c.value), true, nil })
		_, _, _, err := get.function("f")
		if c.row[1] == 'f' {
			_, _, err = get.loadLibrary("lib")
		}
		if !errors.Is(err, ErrCorrupt) || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%q: %v", c.value, err)
		}
		if err := (layout.Operation{Kind: layout.KindSet, Key: c.row, Value: []byte(c.value)}).CheckV2(); !errors.Is(err, ErrBadEffects) {
			t.Errorf("%q in a record: %v", c.value, err)
		}
	}
}
