package kv

import (
	"math/rand/v2"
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
		frames := &frameBuilder{t: t}
		s := openTest(t, Options{FS: errorfs.Wrap(vfs.NewMem(), slow), StallLimit: limit})
		value := make([]byte, 64<<10)
		_, _ = rand.NewChaCha8([32]byte{}).Read(value) // never fails
		for i := range 16 {                            // several buffers
			write(t, s, frames, func(x *Txn) error { return x.Set([]byte{byte(i)}, value, 0) })
		}
		began := time.Now()
		if err := s.Flush(); err != nil || time.Since(began) <= limit {
			t.Errorf("after %v: %v", time.Since(began), err)
		}
	})
}
