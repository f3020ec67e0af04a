package kv

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/internal/kv/layout"
	"repld/test/support/testenv"
	"repld/wal"
)

// Flushing a large database writes a single row. Its keys and their collection rows are removed
// later, after which the keyspace can be reused.
func TestFlushLargeDatabase(t *testing.T) {
	testenv.Long(t)
	fs := vfs.NewMem()
	s := openTest(t, Options{FS: fs})
	q := &seq{t: t, s: s, q: s.NewEvaluator(), c: frameBuilder{t: t}}
	q.record(t0, func(x *Txn) { mustSet(t, x, "kept", "0", 0) })
	for round := range 3 * layout.Keyspaces {
		q.record(t0, func(x *Txn) {
			x.SelectDB(5)
			id, err := x.NewID()
			if err = errors.Join(err, x.PutCollection([]byte("set"), TypeSet, body(id, 1), 0), x.SetRow([]byte("set"), id, []byte{layout.NameOwner}, []byte("set")), x.SetRow([]byte("set"), id, []byte{layout.NameMember, 'm'}, nil)); err != nil {
				t.Fatal(err)
			}
			for i := range defaultMaxPointDeletes {
				mustSet(t, x, fmt.Sprint(i), "5", ms(1)*int64(i%2))
			}
		})
		q.record(t0, func(x *Txn) {
			x.SelectDB(5)
			if err := x.FlushDB(); err != nil {
				t.Fatal(err)
			}
			if n := len(x.Effects()); n > 100 {
				t.Fatalf("round %d: a record of %d bytes", round, n)
			}
			mustSet(t, x, "new", "5", 0)
			if got := keys(t, x, RangeOptions{}); got != "new" {
				t.Fatalf("round %d: keys %.50q", round, got)
			}
			if _, err := x.Delete([]byte("new")); err != nil {
				t.Fatal(err)
			}
		})
		q.apply()
		for q.q.MayHaveAbandoned() {
			rows, err := q.q.AbandonedKeyRows(t0, 300)
			if err != nil {
				t.Fatal(err)
			}
			q.record(t0, func(x *Txn) {
				for _, row := range rows {
					if ok, err := x.DropAbandonedKey(row); !ok || err != nil {
						t.Fatal(ok, err)
					}
				}
			})
			q.apply()
		}
	}
	if ids, err := q.q.GarbageIDs(t0, 1000); len(ids) != 3*layout.Keyspaces || err != nil {
		t.Errorf("%d collections are garbage: %v", len(ids), err)
	}
	if err := errors.Join(s.Flush(), s.Close()); err != nil {
		t.Fatal(err)
	}
	if rep, err := VerifyDir(context.Background(), fs, "state", nil); err != nil || rep.Keys != 1 {
		t.Errorf("%+v: %v", rep, err)
	}
}

// A reader never finds another database's key, however often databases are swapped while it reads.
func TestReadsWhileSwapped(t *testing.T) {
	s := openTest(t, Options{})
	c := &frameBuilder{t: t}
	swap := func() *wal.Frame {
		x := s.NewEvaluator().Begin(t0)
		defer x.Abort()
		err := x.SwapDB(1, 2)
		for db := 1; db <= 2; db++ {
			x.SelectDB(db)
			err = errors.Join(err, x.Set([]byte("name"), fmt.Append(nil, db), 0))
		}
		if err != nil {
			t.Fatal(err)
		}
		return c.frame(x.RecordKind(), x.Effects())
	}
	if err := s.Apply([]*wal.Frame{swap()}); err != nil {
		t.Fatal(err)
	}
	done := make(chan struct{})
	var wg sync.WaitGroup
	for db := 1; db <= 2; db++ {
		wg.Go(func() {
			for i := 0; ; i++ {
				select {
				case <-done:
					return
				default:
				}
				v := s.View(t0)
				v.SelectDB(db)
				if i%4 == 0 {
					if err := v.Pin(); err != nil {
						t.Error(err)
					}
				}
				var got string
				if i%4 == 1 {
					for _, e := range content(t, v) {
						got += e.value
					}
				} else if e, ok, err := v.Get([]byte("name")); ok && err == nil {
					got = string(e.Value)
				}
				if n, err := v.Len(); got != fmt.Sprint(db) || n != 1 || err != nil {
					t.Errorf("database %d of %d keys has that of %q: %v", db, n, got, err)
				}
				_ = v.Close()
			}
		})
	}
	for range 2000 {
		if err := s.Apply([]*wal.Frame{swap()}); err != nil {
			t.Fatal(err)
		}
	}
	close(done)
	wg.Wait()
}

func TestBadDatabases(t *testing.T) {
	eight := strings.Repeat("\x00", 8)
	for name, p := range map[string][]byte{
		"space 0 as another":  encode(set("\x10\x00k", "\x01\x00v")),
		"no such space":       encode(set("\x10\x20k", "\x01\x00v")),
		"no space":            encode(del("\x10")),
		"expiry of no space":  encode(set("\x11"+eight, "")),
		"expiry of space 0":   encode(set("\x11"+eight+"\x00k", "")),
		"too few places":      encode(set(layout.MappingRow, "\x00\x01")),
		"one place twice":     encode(set(layout.MappingRow, "\x00\x00"+string(layout.DefaultMapping.Encode()[2:]))),
		"places removed":      encode(del(layout.MappingRow)),
		"number of space 0":   encode(set("\x00n\x00", eight)),
		"numbers out of turn": encode(set("\x00n\x02", eight), set("\x00n\x01", eight)),
		"number before row":   encode(set("\x00n\x02", eight), del("\x10\x02k")),
	} {
		if _, err := layout.Parse(wal.KindEffects2, p); !errors.Is(err, ErrBadEffects) {
			t.Errorf("%s: %v", name, err)
		}
	}
	if _, err := layout.Parse(wal.KindEffects, encode(set("\x10\x01k", "\x01\x00v"))); !errors.Is(err, ErrVersion) {
		t.Errorf("another database in a record of the first kind: %v", err)
	}
}
