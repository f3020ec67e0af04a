package kv

import (
	"errors"
	"testing"

	"repld/internal/kv/keychange"
	"repld/internal/kv/layout"
)

// The first record that is written raises the version, which survives a flush and a restart.
func TestRaiseFormatWithFirstWrite(t *testing.T) {
	l := newUploadFixture(t)
	x := l.q.Begin(t0)
	if x.Effects() != nil {
		t.Fatal("a record without writes is not empty")
	}
	if err := x.Set([]byte("refused"), nil, 0); err != nil || x.Effects() == nil {
		t.Fatal(err)
	}
	x.Abort()
	l.record(setKeys(1, 1))
	l.record((*Txn).Clear)
	l.apply()
	l.verify()

	s := openTest(t, Options{FS: l.fs})
	x = s.NewEvaluator().Begin(t0)
	defer x.Abort()
	if err := x.RaiseFormat(); s.FormatVersion() != LatestVersion || err != nil || x.Effects() != nil {
		t.Fatalf("version %d; raising it again writes % x, %v", s.FormatVersion(), x.Effects(), err)
	}
}

// A state of any earlier version needs a raise, which schedules the conversion of its collections.
// A record that comes without one raises it too.
func TestRaiseOfOlderState(t *testing.T) {
	if newUploadFixture(t).q.NeedsRaise() {
		t.Error("a new state needs a raise")
	}
	for name, want := range map[string]IDRange{"inline-string": {}, "zset": {1, 2}, "replies": {}} {
		for _, first := range []func(*Txn) error{(*Txn).RaiseFormat, setKeys(1, 1)} {
			l := newOldFixture(t, name)
			if !l.q.NeedsRaise() || l.s.IsNew() {
				t.Errorf("%s: version %d counts as current or new", name, l.s.FormatVersion())
			}
			l.record(first)
			l.apply()
			x := l.q.Begin(t0)
			got, err := x.Unconverted()
			x.Abort()
			if l.q.NeedsRaise() || l.s.FormatVersion() != MinWriteVersion || got != want || err != nil {
				t.Errorf("%s: version %d, converts %v, %v", name, l.s.FormatVersion(), got, err)
			}
			l.verify()
		}
	}
}

func TestLaterVersionIsRefused(t *testing.T) {
	x := newUploadFixture(t).q.Begin(t0)
	defer x.Abort()
	if err := x.RaiseFormatTo(LatestVersion + 1); err != nil {
		t.Fatal(err)
	}
	if _, err := layout.Parse(x.RecordKind(), x.Effects()); !errors.Is(err, ErrVersion) {
		t.Fatal(err)
	}
}

// Only the record that is marked as a conversion is hidden from WATCH and flagged for log readers.
func TestMarkConversion(t *testing.T) {
	l := newUploadFixture(t)
	l.record((*Txn).RaiseFormat)
	for _, conversion := range []bool{true, false} {
		l.apply()
		touched := false
		l.q.OnTouch(func(int, []byte, TouchKind) { touched = true })
		l.record(func(x *Txn) error {
			if conversion {
				x.MarkConversion()
			}
			return x.setChunked([]byte("k"), []byte("value"), 0)
		})
		if r, err := keychange.Decode(l.log.recs[0]); err != nil || r.Conversion != conversion || touched == conversion {
			t.Errorf("conversion %t: decoded as %t, key touched %t, %v", conversion, r.Conversion, touched, err)
		}
	}
}
