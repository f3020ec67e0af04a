package kv

import (
	"errors"
	"testing"

	"repld/wal"
)

// R22: rows and bytes both count, however they are read or written.
func TestLongWorkIsStopped(t *testing.T) {
	const small, large = 1, 2
	l := newUploadFixture(t)
	l.setMembers(small, 0, 5000, nil)
	l.setMembers(large, 0, 200, make([]byte, 4<<10))
	l.record(setKeys(5000, 1))
	l.apply()
	scan := func(id ID, n int) func(*Txn) error {
		return func(x *Txn) error {
			it := x.ScanRows(id, memberName(0), memberName(n), false)
			for it.Next() {
			}
			return it.Close()
		}
	}
	get := func(id ID, n int) func(*Txn) error {
		return func(x *Txn) (err error) {
			for i := 0; i < n && err == nil; i++ {
				_, _, err = x.Row(id, memberName(i))
			}
			return err
		}
	}
	for name, c := range map[string]struct {
		work func(*Txn) error
		long bool
	}{
		"short scan":         {scan(small, 1000), false},
		"few lookups":        {get(small, 100), false},
		"long scan":          {scan(small, 5000), true},
		"scan of many bytes": {scan(large, 200), true},
		"many lookups":       {get(small, 5000), true},
		"large lookups":      {get(large, 200), true},
		"many writes":        {setKeys(5000, 1), true},
	} {
		for _, restarts := range []int{0, speculateAfter, MaxRestarts} {
			x, calls := l.q.Begin(t0), 0
			x.BeginNonblocking(restarts)
			x.WatchEffort(func(bool) bool { calls++; return true })
			err := c.work(x)
			miss, _ := errors.AsType[*Miss](err)
			stopped := c.long && restarts < MaxRestarts
			if (calls == 1) != c.long || miss.IsLong() != stopped || (x.Missed() != nil) != stopped {
				t.Errorf("%s after %d restarts: %d calls, %v", name, restarts, calls, err)
			}
			x.Abort()
		}
	}
}

// A change invalidates a ReadSet at each stage on its way to the state.
func TestReadSetSeesEveryChange(t *testing.T) {
	key := []byte("k")
	for name, change := range map[string]func(*Txn) error{
		"row":       func(x *Txn) error { return x.SetRow(key, 1, memberName(1), []byte("new")) },
		"key":       func(x *Txn) error { return x.PutCollection(key, TypeSet, body(2, 3), 0) },
		"new key":   func(x *Txn) error { return x.Set([]byte("absent"), nil, 0) },
		"flush":     (*Txn).Clear,
		"unrelated": func(x *Txn) error { return x.SetRow([]byte("other"), 2, memberName(1), nil) },
	} {
		l := newUploadFixture(t)
		l.setMembers(1, 0, 3, nil)
		var reads *ReadSet
		l.record(func(x *Txn) error {
			reads = x.NewReadSet()
			return x.PutCollection(key, TypeSet, body(1, 3), 0)
		})
		l.apply()
		v := l.s.View(t0)
		reads.Begin(v)
		_, err1 := reads.Exists(key)
		_, err2 := reads.Exists([]byte("absent"))
		_, _, err3 := reads.Row(1, memberName(1))
		if err := errors.Join(err1, err2, err3, v.Close()); err != nil {
			t.Fatal(err)
		}
		check := func(x *Txn, stage string) {
			if same, err := x.WouldRead(reads); err != nil || same != (name == "unrelated") {
				t.Errorf("%s, %s: same is %t, %v", name, stage, same, err)
			}
		}
		l.record(func(x *Txn) error {
			defer check(x, "in the record")
			return change(x)
		})
		for _, stage := range []string{"in flight", "applied"} {
			x := l.q.Begin(t0)
			check(x, stage)
			x.Abort()
			l.apply()
		}
	}
}

func TestEventLoopDoesNotWaitForALargeApply(t *testing.T) {
	s := newUploadFixture(t).s
	defer s.beginLargeApply([]*wal.Frame{{Header: wal.Header{Raw: 8 << 20}}})()
	v := s.View(t0)
	defer func() { _ = v.Close() }()
	v.BeginNonblocking()
	v.WatchEffort(func(bool) bool { return true })
	if err := v.Pin(); err == nil || !v.EndNonblocking().IsLong() {
		t.Errorf("Pin returned %v", err)
	}
}
