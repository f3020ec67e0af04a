package kv

import (
	"bytes"
	"errors"
	"fmt"
	"testing"

	"repld/internal/kv/keychange"
)

// R24: whatever happens after any part of an upload, readers and backups see the old value or the
// whole new one, and no chunk is left without an owner.
func TestUploadInterrupted(t *testing.T) {
	value := bytes.Repeat([]byte("1234567"), 2*PartBytes/7+1)
	for name, interrupt := range map[string]func(l *uploadFixture, u *Upload){
		"flush": func(l *uploadFixture, _ *Upload) { l.record((*Txn).Clear) },
		"role away and back": func(l *uploadFixture, _ *Upload) {
			l.apply()
			l.q = l.s.NewEvaluator()
			l.sweep()
		},
		"failover that loses the parts": func(l *uploadFixture, _ *Upload) { l.log.recs, l.q = nil, l.s.NewEvaluator() },
		"refused record": func(l *uploadFixture, u *Upload) {
			x := l.q.Begin(t0)
			defer x.Abort()
			if err := x.UploadNextPart(u); err != nil {
				l.t.Fatal(err)
			}
		},
		"restart from the files": func(l *uploadFixture, _ *Upload) {
			l.apply()
			l.verify()
			l.s = openTest(l.t, Options{FS: l.fs, MemTableBytes: 8 << 20})
			l.q = l.s.NewEvaluator()
			l.checkValue("k", []byte("old"), 0)
		},
	} {
		for parts := 1; parts <= 3; parts++ {
			t.Run(fmt.Sprintf("%s after %d parts", name, parts), func(t *testing.T) {
				l, u := newUploadFixture(t), NewUpload([]byte("k"), value)
				l.record(func(x *Txn) error { return x.Set([]byte("k"), []byte("old"), 0) })
				l.apply()
				next := func(x *Txn) error { return errors.Join(x.UploadNextPart(u), x.Set([]byte("other"), nil, 0)) }
				for range parts {
					l.record(next)
				}
				interrupt(l, u)
				for u.Remaining() > 0 {
					l.record(next)
				}
				l.record(func(x *Txn) error { x.AttachUpload(u); return x.Set([]byte("k"), value, 0) })
				l.apply()
				l.checkValue("k", value, 0)
				l.verify()
			})
		}
	}
}

// A full disk accepts only records that free space.
func TestSweepFreesSpace(t *testing.T) {
	l := newUploadFixture(t)
	u := l.upload(make([]byte, LargeStringBytes))
	l.record(func(x *Txn) error {
		_, err := x.SweepGarbage(u.id)
		if effect, _ := x.SpaceEffect(); effect != DeletesOnly {
			t.Error("a sweep does not count as freeing space")
		}
		return err
	})
	l.record(func(x *Txn) error {
		err := x.UploadNextPart(NewUpload([]byte("k"), u.Value()))
		if effect, _ := x.SpaceEffect(); effect != FreesNothing {
			t.Error("an upload counts as freeing space")
		}
		return err
	})
}

// Two flushes bring a large database back to its own space. Records then carry no note that the
// other space belongs to no database.
func TestAbandonedKeysAreNoChanges(t *testing.T) {
	l := newUploadFixture(t)
	l.q.maxPointDeletes = 0
	l.record(func(x *Txn) error { x.SelectDB(1); return x.Set([]byte("stays"), nil, 0) })
	for range 2 {
		l.record(setKeys(1, 1))
		l.record((*Txn).FlushDB)
		l.apply()
		rows, err := l.q.AbandonedKeyRows(t0, 10)
		if err != nil || len(rows) != 1 {
			t.Fatal(rows, err)
		}
		l.record(func(x *Txn) error { _, err := x.DropAbandonedKey(rows[0]); return err })
		if changes, err := keychange.Decode(l.log.recs[0]); err != nil || len(changes.Keys) > 0 {
			t.Errorf("the removal of an abandoned key changes %d keys, %v", len(changes.Keys), err)
		}
	}
}

// A command that is restarted, as after a disk read, still uses its upload.
func TestUploadSurvivesRestartedRecord(t *testing.T) {
	l, value := newUploadFixture(t), make([]byte, LargeStringBytes)
	u := l.upload(value)
	set := func(x *Txn) error {
		x.AttachUpload(u)
		if err := x.Set([]byte("k"), value, 0); err != nil || x.Size() > 1000 {
			t.Errorf("a record of %d bytes, %v", x.Size(), err)
		}
		return x.Set([]byte("second"), value, 0)
	}
	x := l.q.Begin(t0)
	if err := set(x); err != nil {
		t.Fatal(err)
	}
	x.Abort()
	l.record(set)
	l.apply()
	l.checkValue("k", value, 0)
	l.checkValue("second", value, 0)
	l.verify()
}
