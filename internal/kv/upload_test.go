package kv

import (
	"testing"

	"repld/internal/kv/keychange"
)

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
