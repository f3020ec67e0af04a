package collection

import (
	"bytes"
	"fmt"
	"testing"
	"time"

	"repld/internal/kv"
)

// Finding the first element of a queue does not scan the tombstones of thousands of removed
// elements.
func TestQueueSkipsTombstones(t *testing.T) {
	s := newState(t, 1)
	var z ZSet
	open := func(x *kv.Txn) {
		e, ok := entry(t, x)
		if err := z.Open(x, key, e, ok); err != nil {
			t.Fatal(err)
		}
	}
	s.write(func(x *kv.Txn) error {
		open(x)
		for i := range 300 {
			if err := z.Set(ScoredMember{fmt.Appendf(nil, "job %d", i), float64(i)}, 0, false); err != nil {
				return err
			}
		}
		return z.Save()
	})
	for i := range 100 {
		s.write(func(x *kv.Txn) error {
			open(x)
			if z.Packed() || i > 0 && bytes.Compare(z.lowest, AppendScore(nil, float64(i-1))) < 0 {
				t.Fatalf("after %d were taken the search begins at % x", i, z.lowest)
			}
			if err := z.RemoveConsecutive([]ScoredMember{{fmt.Appendf(nil, "job %d", i), float64(i)}}, true, false); err != nil {
				return err
			}
			return z.Save()
		})
	}
}

// A hash that replaces an expired one has no TTL.
func TestNewHashDoesNotInheritTTL(t *testing.T) {
	s := newState(t, 2)
	var h Hash
	s.write(func(x *kv.Txn) error {
		if err := h.Open(x, key, kv.Entry{}, false); err != nil {
			return err
		}
		if _, err := h.Set([]byte("field"), []byte("old")); err != nil {
			return err
		}
		if err := h.Save(); err != nil {
			return err
		}
		_, err := x.SetExpire(key, t0.Add(time.Second).UnixMilli())
		return err
	})
	x := s.seq.Begin(t0.Add(time.Minute))
	defer x.Abort()
	e, ok, err := x.Get(key)
	if err != nil || ok {
		t.Fatalf("the expired hash is there: %t, %v", ok, err)
	}
	if err := h.Open(x, key, e, ok); err != nil {
		t.Fatal(err)
	}
	if _, err := h.Set([]byte("other"), []byte("new")); err != nil {
		t.Fatal(err)
	}
	if err := h.Save(); err != nil {
		t.Fatal(err)
	}
	if e, ok := entry(t, x); !ok || e.ExpireAt != 0 || h.Len() != 1 {
		t.Errorf("the new one has %d fields and expires at %d", h.Len(), e.ExpireAt)
	}
}
