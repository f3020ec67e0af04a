package kv

import (
	"errors"
	"testing"
	"time"
)

// visible reports whether a client sees key at t0+after. All ways of reading must agree.
func (l *uploadFixture) visible(key string, after time.Duration) bool {
	l.t.Helper()
	v := l.s.View(t0.Add(after))
	defer func() { _ = v.Close() }()
	v.LinearizeExpiry()
	_, got, err1 := v.Get([]byte(key))
	exists, err2 := v.Exists([]byte(key))
	_, listed := content(l.t, v)[key]
	if err := errors.Join(err1, err2); err != nil || got != exists || got != listed {
		l.t.Fatalf("%s: Get %t, Exists %t, Iter %t, %v", key, got, exists, listed, err)
	}
	return got
}

// withExpiringKeys has the keys "lease" and "other", which expire one second after t0.
func withExpiringKeys(t *testing.T) *uploadFixture {
	l := newUploadFixture(t)
	l.record(func(x *Txn) error {
		return errors.Join(x.Set([]byte("lease"), nil, ms(time.Second)), x.Set([]byte("other"), nil, ms(time.Second)))
	})
	l.apply()
	return l
}

// R14: a key that is renewed in time never reads as expired.
func TestExpiryWaitsForRenewal(t *testing.T) {
	l := withExpiringKeys(t)
	l.record(func(x *Txn) error {
		x.LinearizeExpiry()
		if !l.visible("lease", 2*time.Second) {
			t.Error("the key expired while its renewal was being evaluated")
		}
		_, err := x.SetExpire([]byte("lease"), ms(5*time.Second))
		return err
	})
	if !l.visible("lease", 3*time.Second) {
		t.Error("the key expired while its renewal was being replicated")
	}
	if l.visible("other", 3*time.Second) {
		t.Error("the renewal delays the expiry of another key")
	}
	l.apply()
	if !l.visible("lease", 4*time.Second) || l.visible("lease", 5*time.Second) {
		t.Error("the key does not expire at its new time")
	}
}

func TestExpiryIsFinal(t *testing.T) {
	l := withExpiringKeys(t)
	if l.visible("lease", 2*time.Second) || l.visible("lease", 0) {
		t.Error("the key is visible after it has expired")
	}
	x := l.q.Begin(t0) // a write that read the clock before that reader
	defer x.Abort()
	x.LinearizeExpiry()
	if renewed, err := x.SetExpire([]byte("lease"), 0); renewed || err != nil {
		t.Errorf("a key that was read as expired was renewed: %t, %v", renewed, err)
	}
}

func TestExpiryResumesAfterAbort(t *testing.T) {
	l := withExpiringKeys(t)
	x := l.q.Begin(t0)
	x.LinearizeExpiry()
	_, err := x.SetExpire([]byte("lease"), 0)
	x.Abort()
	if err != nil || l.visible("lease", 2*time.Second) {
		t.Errorf("an aborted renewal keeps the key: %v", err)
	}
}

// R19: a standby, and the first writes after its promotion, use the corrected time.
func TestExpiryFollowsCorrectedClock(t *testing.T) {
	for _, step := range []time.Duration{5 * time.Second, 24 * time.Hour} {
		l := withExpiringKeys(t)
		now := t0.Add(step)
		l.s.clock.now = func() time.Time { return now }
		if l.visible("lease", step) || l.visible("lease", 0) {
			t.Errorf("a read that has waited for %v revives the key", step)
		}
		now = t0
		x := l.q.Begin(t0)
		at := x.LinearizeExpiry()
		x.Abort()
		if at != t0.UnixMilli() || !l.visible("lease", 0) {
			t.Errorf("expiry does not follow a clock that is set back by %v", step)
		}
	}
}

// R19
func TestKeptExpiryClockWaitsForDeletions(t *testing.T) {
	l := withExpiringKeys(t)
	now := t0
	keeper := &ExpiryKeeper{Now: func() time.Time { return now }, Deletes: func() bool { return true }}
	l.visible("lease", time.Minute) // as a standby with a wrong clock
	l.q.KeepExpiryClock(keeper)
	if !l.visible("lease", time.Minute) {
		t.Error("a time from before the correction expires the key")
	}
	now = t0.Add(time.Minute)
	l.visible("lease", time.Minute)
	now = t0
	l.q.RewindExpiryClock(l.s.ExpiredUpTo())
	if l.visible("lease", 0) {
		t.Error("the key has returned before its deletion")
	}
	if now = t0.Add(-time.Hour); !l.s.ExpiredUpTo().IsZero() {
		t.Error("keys are deleted by a time that was an hour ahead")
	}
}
