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
	l.q.RaiseFormatWhen(func() int { return LatestVersion })
	x := l.q.Begin(t0)
	if !x.FormatV3() || x.Effects() != nil {
		t.Fatal("a record without writes is not empty, or may not use version 3")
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

func TestVersion2RefusesNewRows(t *testing.T) {
	x := newUploadFixture(t).q.Begin(t0)
	defer x.Abort()
	meta := layout.Chunking{Len: 1, Stored: 1, Bits: layout.ChunkBits, Sparse: true}.Encode(1)
	if err := x.PutCollection([]byte("k"), TypeLargeString, meta, 0); !errors.Is(err, ErrNotFinalized) {
		t.Fatal(err)
	}
}

func TestLaterVersionIsRefused(t *testing.T) {
	x := newUploadFixture(t).q.Begin(t0)
	defer x.Abort()
	if err := x.setRaw([]byte(layout.VersionRow), []byte{LatestVersion + 1}); err != nil {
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
