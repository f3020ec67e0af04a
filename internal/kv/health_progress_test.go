package kv

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
)

// R34
func TestSlowFlushThatAdvancesIsNoStall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const limit = time.Second
		slow := errorfs.InjectorFunc(func(op errorfs.Op) error {
			if op.Kind == errorfs.OpFileWrite && isWrite(op, ".sst") {
				<-time.After(limit / 2)
			}
			return nil
		})
		s := openTest(t, Options{FS: errorfs.Wrap(vfs.NewMem(), slow), StallLimit: limit})
		write(t, s, &frameBuilder{t: t}, setKeys(5000, 100))
		began := time.Now()
		if err := s.Flush(); err != nil || time.Since(began) <= limit {
			t.Errorf("after %v: %v", time.Since(began), err)
		}
	})
}
