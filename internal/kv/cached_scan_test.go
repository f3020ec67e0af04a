package kv

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"repld/internal/kv/layout"
)

func memberName(i int) []byte { return fmt.Appendf([]byte{layout.NameMember}, "%04d", i) }

func (l *uploadFixture) setMembers(id ID, from, to int, value []byte) {
	l.record(func(x *Txn) (err error) {
		for i := from; i < to && err == nil; i++ {
			err = x.SetRow([]byte("k"), id, memberName(i), value)
		}
		return err
	})
}

// scanValues returns up to limit values. It calls between after each.
func scanValues(t *testing.T, it *RowIterator, limit int, between func()) (values []string) {
	t.Helper()
	for len(values) < limit && it.Next() {
		values = append(values, string(it.Value()))
		between()
	}
	if err := it.Close(); err != nil {
		t.Fatal(err)
	}
	return values
}

// R14: a scan is right wherever earlier ones have stopped, and whatever is committed during it.
func TestCachedScansAgreeWithModel(t *testing.T) {
	const members = 12
	l, rng := newUploadFixture(t), rand.New(rand.NewPCG(1, 2))
	l.s = openTest(t, Options{CacheBytes: 64 << 20})
	l.q = l.s.NewEvaluator()
	var model [members]string
	change := func() {
		i := rng.IntN(members)
		value := bytes.Repeat([]byte{byte(rng.Int())}, []int{0, 8, 9, 12_000}[rng.IntN(4)])
		if model[i] = string(value); len(value) > 0 {
			l.setMembers(1, i, i+1, value)
		} else {
			l.record(func(x *Txn) error { return x.DeleteRow([]byte("k"), 1, memberName(i)) })
		}
		l.apply()
	}
	v := l.s.View(t0)
	defer func() { _ = v.Close() }()
	change()
	for step := range 10_000 {
		from, reverse, limit := 3*rng.IntN(2), rng.IntN(2) == 0, rng.IntN(members+2)
		want := slices.DeleteFunc(slices.Clone(model[from:]), func(s string) bool { return s == "" })
		if reverse {
			slices.Reverse(want)
		}
		changed := false
		maybeChange := func() {
			if rng.IntN(150) == 0 {
				changed = true
				change()
			}
		}
		v.BeginReads()
		it := v.ScanRows(1, memberName(from), memberName(members), reverse)
		maybeChange()
		got := scanValues(t, it, limit, maybeChange)
		if (!changed || v.ReadsAreConsistent()) && !slices.Equal(got, want[:min(limit, len(want))]) {
			t.Fatalf("step %d: got %.4q, want %d of %.4q", step, got, limit, want)
		}
	}
}

// Rows and scans that were read before need no block, also in a pinned view.
func TestCollectionsUseReadCache(t *testing.T) {
	const members = 100
	l := newUploadFixture(t)
	l.setMembers(1, 0, members, []byte("value"))
	l.apply()
	if err := errors.Join(l.s.Flush(), l.s.Warm()); err != nil {
		t.Fatal(err)
	}
	v := l.s.View(t0)
	defer func() { _ = v.Close() }()
	for round := range 4 {
		v.searched = false
		it := v.ScanRows(1, memberName(0), memberName(members), false)
		cached, _ := it.sources[0].rowSource.(*cachedScan)
		complete := cached != nil && cached.result[scanStateAt] == scanComplete
		values := scanValues(t, it, members+1, func() {})
		if round == 3 {
			if err := v.Pin(); err != nil {
				t.Fatal(err)
			}
		}
		_, ok, err := v.Row(1, memberName(7))
		if !ok || len(values) != members || v.searched != (round == 0) || complete != (round >= 2) {
			t.Errorf("round %d: %d rows, cached %t, searched %t, %v",
				round, len(values), complete, v.searched, err)
		}
	}
}

// A range deletion ends the cached rows, also those that are read while it is buffered.
func TestSweptRowsLeaveCache(t *testing.T) {
	l := newUploadFixture(t)
	l.setMembers(1, 0, maxSweepPointDeletes+1, nil)
	l.apply()
	v := l.s.View(t0)
	defer func() { _ = v.Close() }()
	found := func() (n int) {
		for range 3 {
			if _, ok, _ := v.Row(1, memberName(7)); ok {
				n++
			}
			n += len(scanValues(t, v.ScanRows(1, memberName(0), memberName(5), false), 1, func() {}))
		}
		return n
	}
	before := found()
	l.record(func(x *Txn) error {
		_, err := x.SweepGarbage(1)
		return err
	})
	l.apply()
	found()
	if err := l.s.DrainBuffer(); err != nil {
		t.Fatal(err)
	}
	if after := found(); before != 6 || after != 0 {
		t.Errorf("%d reads found a row before the sweep, %d after it", before, after)
	}
}

func TestLongScanIsCachedInParts(t *testing.T) {
	const members = 30
	l := newUploadFixture(t)
	l.s = openTest(t, Options{CacheBytes: 64 << 20})
	l.q = l.s.NewEvaluator()
	l.setMembers(1, 0, members, make([]byte, 4<<10))
	l.apply()
	v := l.s.View(t0)
	defer func() { _ = v.Close() }()
	readsState := true
	for range maxContinuations {
		it := v.ScanRows(1, memberName(0), memberName(members), false)
		cached, _ := it.sources[0].rowSource.(*cachedScan)
		got := scanValues(t, it, members+1, func() { readsState = cached == nil || cached.rest != nil })
		if len(got) != members {
			t.Fatalf("%d rows", len(got))
		}
	}
	if readsState {
		t.Error("the last rows are not cached")
	}
}
