//go:build integration

package kv

import (
	"bytes"
	"errors"
	"fmt"
	"testing"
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
