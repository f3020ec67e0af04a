package kv

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"repld/internal/kv/layout"
)

// Under load a digest runs for a twentieth of the time, but no slower than YieldFloor, so that it
// finishes (R12). An explicit rate takes precedence.
func TestYield(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct{ worked, want time.Duration }{
		{0, 0}, {100 * time.Microsecond, 1900 * time.Microsecond}, {time.Millisecond, floorStep - time.Millisecond}, {floorStep, 0}, {time.Hour, 0},
	} {
		if got := throttleDelay(tc.worked); got != tc.want {
			t.Errorf("after %v: %v, want %v", tc.worked, got, tc.want)
		}
	}
	synctest.Test(t, func(t *testing.T) { // time advances only during sleeps
		busy := true
		took := func(rate int64, busy func() bool) time.Duration {
			began := time.Now()
			d := newDigester(t.Context(), rate, busy)
			d.stepStart = began.Add(-100 * time.Microsecond) // simulate a step of this duration
			d.bytes = digestStep
			if err := d.throttle(); err != nil {
				t.Fatal(err)
			}
			return time.Since(began)
		}
		is := func() bool { return busy }
		if got := took(0, is); got != 1900*time.Microsecond {
			t.Errorf("busy: paused for %v", got)
		}
		if got := took(digestStep, is); got != time.Second {
			t.Errorf("with a rate: paused for %v", got)
		}
		busy = false
		if got := took(0, is); got != 0 {
			t.Errorf("idle: paused for %v", got)
		}
		if got := took(0, nil); got != 0 {
			t.Errorf("alone: paused for %v", got)
		}
	})
}

// A long digest does not pin old memtables, and neither skips nor repeats a row when it reopens its
// iterator.
func TestWalkReleasesMemtables(t *testing.T) {
	t.Parallel()
	s, c := openTest(t, Options{}), &frameBuilder{t: t}
	const keys, size = 3000, 4 << 10 // enough for about three iterators
	write(t, s, c, setKeys(keys, size))
	sn, err := s.Snapshot()
	if err != nil {
		t.Fatal(err)
	}
	defer sn.Close()
	const recycled = 1 // Pebble keeps one memtable for reuse
	rows, last := 0, ""
	err = walkRows(snapshotOf(sn.sn), func(key, value []byte) error {
		if string(key) <= last {
			t.Errorf("%q after %q", key, last)
		}
		last = string(key)
		if layout.RowClass(key[0]) != layout.RowKey {
			return nil
		}
		if rows++; rows == 1 {
			write(t, s, c, setKeys(keys, size+1))
			if err := errors.Join(s.drainBuffer(), engineOf(s).db.Flush()); err != nil {
				return err
			}
			if engineOf(s).db.Metrics().MemTable.ZombieCount <= recycled {
				t.Error("no memtable is kept by a reader: this test proves nothing")
			}
		}
		if n := engineOf(s).db.Metrics().MemTable.ZombieCount; rows == keys && n > recycled {
			t.Errorf("%d memtables are kept to the end", n)
		}
		return nil
	})
	if err != nil || rows != keys {
		t.Errorf("%d rows, %v", rows, err)
	}
}
