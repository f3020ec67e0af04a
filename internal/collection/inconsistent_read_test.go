package collection

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"repld/internal/kv"
	"repld/internal/kv/layout"
)

// The conversion opens every collection, so a panic would stop each node that becomes active.
func TestBuildIndexReportsDamagedMetaRow(t *testing.T) {
	s, key := newState(t, 1), []byte("z")
	defer func() { _ = s.store.Close() }()
	s.write((*kv.Txn).RaiseFormat)
	x := s.seq.Begin(t0)
	defer x.Abort()
	withoutBounds := append(kv.ID(1).Append([]byte{layout.FlagRows}), 100)
	if err := x.PutCollection(key, kv.TypeZSet, withoutBounds, 0); err != nil {
		t.Fatal(err)
	}
	defer func() {
		if v := recover(); v != nil {
			t.Errorf("panic: %v", v)
		}
	}()
	if _, err := BuildIndex(x, key, 1000); !errors.Is(err, errBadMeta) {
		t.Errorf("got %v, want %v", err, errBadMeta)
	}
}

// A lagging standby can apply an expiry time that has passed while HRANDFIELD reads. Without an
// error, the command keeps looking for distinct fields instead of retrying on a pinned view.
func TestRandomFieldAfterConcurrentExpiry(t *testing.T) {
	const fields = 600
	s, key := newState(t, 1), []byte("h")
	defer func() { _ = s.store.Close() }()
	setAll := func(ttl time.Duration) {
		s.write(func(x *kv.Txn) error {
			var h Hash
			e, ok, err := x.Lookup(key)
			err = errors.Join(err, h.Open(x, key, e, ok))
			for i := 0; i < fields && err == nil; i++ {
				_, err = h.SetWithExpiry(fmt.Append(nil, i), make([]byte, 100), t0.Add(ttl).UnixMilli())
			}
			return errors.Join(err, h.Save())
		})
		s.apply()
	}
	setAll(time.Hour)
	v := s.store.View(t0.Add(time.Minute))
	defer func() { _ = v.Close() }()
	var h Hash
	e, ok, err := v.Lookup(key)
	if err := errors.Join(err, h.Open(v, key, e, ok)); err != nil {
		t.Fatal(err)
	}
	setAll(time.Second)
	if field, _, err := h.Random(s.Rand, fields); !errors.Is(err, kv.ErrInconsistent) {
		t.Errorf("got field %q and error %v, want %v", field, err, kv.ErrInconsistent)
	}
}
