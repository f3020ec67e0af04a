//go:build integration

package node

import (
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
)

// newFaultyFS wraps fs. Matching operations fail with err, or block if err is nil.
func newFaultyFS(t *testing.T, fs vfs.FS, err error, match func(errorfs.Op) bool) *faultyFS {
	f := &faultyFS{triggered: make(chan struct{}), lifted: make(chan struct{})}
	f.FS = errorfs.Wrap(fs, errorfs.InjectorFunc(func(op errorfs.Op) error {
		if !f.on.Load() || !match(op) {
			return nil
		}
		f.once.Do(func() { close(f.triggered) })
		if err == nil {
			<-f.lifted
		}
		return err
	}))
	t.Cleanup(f.lift)
	return f
}

// lift ends the fault. It may be called again.
func (f *faultyFS) lift() {
	if f.on.Swap(false) {
		close(f.lifted)
	}
}

// A hung or full disk makes Run return the cause in bounded time, and acked writes survive the
// restart (R1, R10, R12).
// Faults: D5, D16, D17 (a disk that hangs or is full)
func TestDiskFault(t *testing.T) {
	realClocks(t)
	for _, c := range []struct {
		name  string
		err   error
		match func(errorfs.Op) bool
		want  string
	}{
		{"log sync hangs", nil, func(op errorfs.Op) bool {
			return op.Kind == errorfs.OpFileSyncData && strings.Contains(op.Path, "/wal/")
		}, "log write has been running"},
		{"segment preparation hangs", nil, func(op errorfs.Op) bool {
			return strings.Contains(op.Path, "/wal/") && strings.HasSuffix(op.Path, ".tmp")
		}, "log write has been running"},
		{"no space for a flush of the state", syscall.ENOSPC, func(op errorfs.Op) bool {
			return op.Kind == errorfs.OpCreate && strings.HasSuffix(op.Path, ".sst")
		}, "state has failed"},
	} {
		t.Run(c.name, func(t *testing.T) {
			l := newCluster(t, 0, func(_ string, o *Options) {
				o.Limits.Stall, o.Limits.CommitTimeout, o.State.Memtable, o.WAL.Codec = 500*time.Millisecond, 300*time.Millisecond, 256<<10, "none"
				if c.err != nil { // nothing hangs, so do not let a busy machine stop the node first
					o.Limits.Stall = 3 * time.Second
				}
			}, "a")
			disk := newFaultyFS(t, l.disks["a"], c.err, c.match)
			l.disks["a"] = disk
			l.start()
			l.nodes["a"].mustSet("acked")
			disk.on.Store(true)
			a := l.detach("a")
			value := strings.Repeat("x", 32<<10)
			written := make(chan struct{})
			go func() {
				defer close(written)
				for a.active() {
					_ = a.set("k", value) // fails once the fault is reached
				}
			}()
			began := time.Now()
			err := mustReceive(t, a.ended, "the end of Run")
			if err == nil || !strings.Contains(err.Error(), c.want) {
				t.Fatalf("run ended after %s with %v, want %q", time.Since(began), err, c.want)
			}
			mustReceive(t, written, "the last answer to a client")
			disk.lift()
			until(t, func() error { // wait for the hung operation to release the directory
				n, err := Open(l.options("a"))
				if err != nil {
					return err
				}
				return n.Close()
			})
			l.start()
			l.nodes["a"].mustSet("after")
			if got := l.nodes["a"].get("acked"); got != "acked" {
				t.Errorf("an acked write is gone: %q", got)
			}
		})
	}
}
