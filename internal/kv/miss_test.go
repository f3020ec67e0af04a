package kv

import (
	"errors"
	"fmt"
	"testing"
	"time"
)

// An expiry scan that misses loses no keys, writes nothing, and needs few restarts (R22).
func TestExpiryRestarts(t *testing.T) {
	const keys = 500
	s := openTest(t, Options{CacheBytes: 64 << 20})
	write(t, s, &frameBuilder{t: t}, func(x *Txn) (err error) {
		for i := 0; i < keys && err == nil; i++ {
			err = x.Set(fmt.Appendf(nil, "%0100d", i), make([]byte, 2000), ms(time.Second)+int64(i))
		}
		return err
	})
	if err := errors.Join(s.Flush(), s.Warm()); err != nil {
		t.Fatal(err)
	}
	q, later := s.NewEvaluator(), t0.Add(time.Minute)
	expire := func() (left int64, err error) {
		rows, err := q.ExpiredKeyRows(later, keys)
		if err != nil {
			return 0, q.EndNonblocking()
		}
		x := q.Begin(later)
		defer x.Abort()
		for _, row := range rows {
			_, _ = x.DeleteExpired(row) // a miss is not lost with its error
		}
		if (x.Effects() == nil) != (x.Missed() != nil) {
			t.Fatalf("effects of %d bytes after %v", len(x.Effects()), x.Missed())
		}
		return x.Len()
	}
	for restarts := range MaxRestarts / 4 {
		q.BeginNonblocking(restarts)
		left, err := expire()
		if miss, ok := errors.AsType[*Miss](err); ok && miss.Fetch() {
			continue
		}
		if err != nil || left != 0 || restarts == 0 {
			t.Fatalf("%d keys are left after %d restarts: %v", left, restarts, err)
		}
		return
	}
	t.Fatal("too many restarts")
}

// A pinned view reads an older version, which Pebble stores in a separate block.
func TestNonblockingReadOfOldVersion(t *testing.T) {
	s, log := openTest(t, Options{}), &frameBuilder{t: t}
	write(t, s, log, setKeys(1, 100))
	v := s.View(t0)
	defer func() { _ = v.Close() }()
	if err := v.Pin(); err != nil {
		t.Fatal(err)
	}
	write(t, s, log, setKeys(1, 200))
	if err := errors.Join(s.Flush(), s.Warm()); err != nil {
		t.Fatal(err)
	}
	for range 2 { // the second time, only the value is missing
		v.BeginNonblocking()
		e, _, err := v.Get([]byte("key-000000"))
		if miss := v.EndNonblocking(); miss == nil || !errors.Is(err, ErrWouldBlock) || !miss.Fetch() {
			t.Fatalf("%d bytes, %v", len(e.Value), err)
		}
	}
	if e, _, err := v.Get([]byte("key-000000")); err != nil || len(e.Value) != 100 {
		t.Fatalf("%d bytes, %v", len(e.Value), err)
	}
}

func TestBlockShares(t *testing.T) {
	o := Options{CacheBytes: cacheShares * 100}
	for _, c := range []struct{ metadata, current, want int64 }{
		{0, 1, 1}, {30, 1, 1}, {40, 1, 2}, {30, 2, 2}, {10, 2, 1}, {1e6, 1, 5}, {0, 5, 1},
	} {
		if got := o.blockSharesFor(c.metadata, c.current); got != c.want {
			t.Errorf("%+v: %d", c, got)
		}
	}
}
