package kv

import (
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"repld/internal/kv/compactions"
	"repld/wal"
)

// fullDiskFS returns an in-memory file system that has no space for tables while full is true.
func fullDiskFS(full *atomic.Bool) vfs.FS {
	return errorfs.Wrap(vfs.NewMem(), errorfs.InjectorFunc(func(op errorfs.Op) error {
		if !full.Load() || !isWrite(op, ".sst") {
			return nil
		}
		time.Sleep(10 * time.Millisecond) // simulated time advances only when all goroutines block
		return syscall.ENOSPC
	}))
}

// Pebble retries a flush on a full disk forever. Flush must return when the state fails, and Close
// must leak nothing (R12, D5).
func TestFlushOnFullDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var full atomic.Bool
		fs := fullDiskFS(&full)
		failed := make(chan error, 1)
		s, err := Open(Options{FS: fs, Dir: "state", StallLimit: 300 * time.Millisecond, OnFatal: func(err error) { failed <- err }})
		if err != nil {
			t.Fatal(err)
		}
		write(t, s, &frameBuilder{t: t}, setKeys(10, 10))
		full.Store(true)
		if err := s.Flush(); !errors.Is(err, ErrFailed) || !errors.Is(err, ErrStalled) {
			t.Errorf("Flush: %v", err)
		}
		if err := <-failed; !errors.Is(err, ErrStalled) || !errors.Is(err, syscall.ENOSPC) {
			// Both the stall and its cause.
			t.Errorf("OnFatal(%v)", err)
		}
		if err := s.Close(); err != nil {
			t.Errorf("Close: %v", err)
		}
	}) // synctest panics if a goroutine leaks
}

// A caller that drains the write buffer may hold the sequencer lock. On a full disk it must return
// as soon as the state fails (R12).
func TestDrainBufferOnFullDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var full atomic.Bool
		fs := fullDiskFS(&full)
		failed := make(chan error, 1)
		s, err := Open(Options{FS: fs, Dir: "state", MemTableBytes: 64 << 10, MemTables: 2, StallLimit: 300 * time.Millisecond, OnFatal: func(err error) { failed <- err }})
		if err != nil {
			t.Fatal(err)
		}
		early := s.View(t0) // simulates a client that reads continuously
		c := &frameBuilder{t: t}
		kind, payload := effects(t, s, setKeys(20, 100))
		full.Store(true)
		var all sync.WaitGroup
		var ended atomic.Int32
		all.Go(func() {
			defer ended.Add(1)
			for s.Apply([]*wal.Frame{c.frame(kind, payload)}) == nil {
				time.Sleep(2 * time.Millisecond) // so that each snapshot has something to drain
			}
		})
		all.Go(func() {
			defer ended.Add(1)
			for {
				sn, err := s.Snapshot()
				if err != nil {
					return
				}
				if err := sn.Close(); err != nil {
					t.Error(err)
				}
				time.Sleep(time.Millisecond)
			}
		})
		if err := <-failed; !errors.Is(err, ErrStalled) {
			t.Errorf("OnFatal(%v)", err)
		}
		if synctest.Wait(); ended.Load() != 2 {
			t.Error("somebody waits for the disk")
		}
		if _, err := early.Iter(RangeOptions{}); !errors.Is(err, ErrFailed) {
			t.Errorf("a range read after that: %v", err)
		}
		full.Store(false) // let Pebble finish
		all.Wait()
		if err := errors.Join(early.Close(), s.Close()); err != nil {
			t.Errorf("Close: %v", err)
		}
	})
}

// If any operation on the OPTIONS file or the unused WAL fails, Open returns the error and leaks no
// goroutine, as it would with Pebble's default compaction scheduler. MANIFEST failures park Pebble
// instead; see TestDirSync.
func TestOpenFails(t *testing.T) {
	base := vfs.NewMem()
	s := openTest(t, Options{FS: base})
	write(t, s, &frameBuilder{t: t}, setKeys(10, 10))
	if err := errors.Join(s.Flush(), s.Close()); err != nil {
		t.Fatal(err)
	}
	failed := 0
	for nth := int32(1); nth < 100; nth++ {
		over := false
		synctest.Test(t, func(t *testing.T) {
			var seen atomic.Int32
			var opened atomic.Bool // Pebble's WAL also writes in the background
			fs := errorfs.Wrap(base, errorfs.InjectorFunc(func(op errorfs.Op) error {
				if (strings.Contains(op.Path, "OPTIONS") || strings.HasSuffix(op.Path, ".log")) && !opened.Load() && seen.Add(1) == nth {
					return syscall.ENOSPC
				}
				return nil
			}))
			s, err := Open(Options{FS: fs, Dir: "state"})
			opened.Store(true)
			over = seen.Load() < nth
			switch {
			case err != nil && errors.Is(err, syscall.ENOSPC):
				failed++
			case err != nil:
				t.Fatalf("operation %d: %v", nth, err)
			default:
				if err := s.Close(); err != nil {
					t.Fatal(err)
				}
			}
		})
		if over {
			break
		}
	}
	if failed == 0 {
		t.Error("no operation failed")
	}
}

// fakeCompactor simulates a Pebble DB that requests compactions.
type fakeCompactor struct {
	c       *compactions.Scheduler
	allowed atomic.Int32
	wants   atomic.Int32 // compactions waiting for a grant
	running atomic.Int32
}

func newFakeCompactor(failed <-chan struct{}) *fakeCompactor {
	p := newStartingCompactor(failed)
	p.c.Begin()
	synctest.Wait()
	return p
}

func newStartingCompactor(failed <-chan struct{}) *fakeCompactor {
	p := &fakeCompactor{c: compactions.New(failed)}
	p.allowed.Store(1)
	p.c.Register(2, p)
	return p
}

func (p *fakeCompactor) GetAllowedWithoutPermission() int { return int(p.allowed.Load()) }

func (p *fakeCompactor) GetWaitingCompaction() (bool, pebble.WaitingCompaction) {
	return p.wants.Load() > 0, pebble.WaitingCompaction{}
}

func (p *fakeCompactor) Schedule(pebble.CompactionGrantHandle) bool {
	if p.wants.Load() == 0 {
		return false
	}
	p.wants.Add(-1)
	p.running.Add(1)
	return true
}

// want asks for permission as Pebble does.
func (p *fakeCompactor) want() {
	p.wants.Add(1)
	p.c.TrySchedule()
}

func (p *fakeCompactor) done() {
	p.running.Add(-1)
	p.c.Done()
}

func (p *fakeCompactor) expect(t *testing.T, what string, running, wants int32) {
	t.Helper()
	synctest.Wait()
	if r, w := p.running.Load(), p.wants.Load(); r != running || w != wants {
		t.Errorf("%s: %d run and %d wait, want %d and %d", what, r, w, running, wants)
	}
}

func TestStartDelaysCompactions(t *testing.T) {
	for name, event := range map[string]func(*compactions.Scheduler){
		"after a flush":   (*compactions.Scheduler).Resume,
		"after a request": (*compactions.Scheduler).Begin,
		"a minute later":  func(*compactions.Scheduler) { time.Sleep(time.Minute) },
	} {
		synctest.Test(t, func(t *testing.T) {
			p := newStartingCompactor(nil)
			defer p.c.Unregister()
			p.want()
			p.expect(t, "at the start", 0, 1)
			event(p.c)
			p.expect(t, name, 1, 0)
			p.done()
		})
	}
}

// The scheduler respects the concurrency limit. It grants a waiting compaction when another
// finishes or the limit rises, and grants none after Unregister.
func TestCompactions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newFakeCompactor(nil)
		for range 4 {
			p.want()
		}
		p.expect(t, "one is allowed", 1, 3)
		p.done()
		p.expect(t, "one was done", 1, 2)
		p.c.UpdateGetAllowedWithoutPermission()
		p.expect(t, "nothing changed", 1, 2)
		p.allowed.Store(2)
		p.c.UpdateGetAllowedWithoutPermission()
		p.expect(t, "two are allowed", 2, 1)
		p.done()
		p.done()
		p.expect(t, "two were done", 1, 0)
		p.want()
		p.want()
		p.expect(t, "two more", 2, 1)
		p.c.Unregister()
		p.done()
		p.allowed.Store(9)
		p.c.UpdateGetAllowedWithoutPermission()
		p.want()
		p.expect(t, "it is over", 1, 2)
	})
}

// blockingCompactionFS is a file system that blocks compaction writes until they are released.
type blockingCompactionFS struct {
	vfs.FS
	begun   chan struct{} // gets one value for each write
	release chan struct{} // closed to unblock the writes
	writes  atomic.Int64  // number of writes that proceeded
}

func (f *blockingCompactionFS) Create(name string, category vfs.DiskWriteCategory) (vfs.File, error) {
	file, err := f.FS.Create(name, category)
	if err != nil || !strings.Contains(string(category), "compaction") {
		return file, err
	}
	return blockingFile{file, f}, nil
}

type blockingFile struct {
	vfs.File
	f *blockingCompactionFS
}

func (h blockingFile) Write(b []byte) (int, error) {
	select {
	case h.f.begun <- struct{}{}:
	default:
	}
	<-h.f.release
	h.f.writes.Add(1)
	return h.File.Write(b)
}

// Close does not wait for a compaction to finish, and loses no flushed data.
func TestCloseAbortsCompactions(t *testing.T) {
	disk := &blockingCompactionFS{FS: vfs.NewMem(), begun: make(chan struct{}, 1), release: make(chan struct{})}
	s, c := openTest(t, Options{FS: disk}), &frameBuilder{t: t}
	// Incompressible values make a whole compaction take many writes.
	value, noise := make([]byte, 1000), rand.NewChaCha8([32]byte{})
	for range compactions.Sublevels {
		write(t, s, c, func(x *Txn) (err error) {
			for i := 0; i < 1000 && err == nil; i++ {
				_, _ = noise.Read(value) // never fails
				err = x.Set(fmt.Appendf(nil, "key-%06d", i), slices.Clone(value), 0)
			}
			return err
		})
		if err := s.Flush(); err != nil {
			t.Fatal(err)
		}
	}
	all := func() map[string]modelValue {
		v := s.View(t0)
		defer v.Close()
		return content(t, v)
	}
	want := all()
	<-disk.begun
	go func() {
		for !s.health.closing.Load() {
			runtime.Gosched()
		}
		close(disk.release)
	}()
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	if n := disk.writes.Load(); n > 2 {
		t.Errorf("compactions wrote %d times after Close was called", n)
	}
	s = openTest(t, Options{FS: disk})
	if got := all(); !maps.Equal(got, want) {
		t.Errorf("%d keys, want %d", len(got), len(want))
	}
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
}

// No compaction is granted after the state has failed, so a failing one is not retried forever.
func TestCompactionsOfFailedState(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		failed := make(chan struct{})
		p := newFakeCompactor(failed)
		p.want()
		p.want()
		p.expect(t, "one is allowed", 1, 1)
		close(failed)
		p.done()
		p.want()
		p.c.UpdateGetAllowedWithoutPermission()
		p.expect(t, "failed", 0, 2)
		p.c.Unregister()
	})
}

// A compaction that runs out of space does not fail the state and is retried only rarely. The node
// must stay up so that keys can be deleted.
// Faults: D5 (ENOSPC in compactions only)
func TestCompactionOnFullDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var full atomic.Bool
		s, err := Open(Options{FS: fullDiskFS(&full), Dir: "state", OnFatal: func(err error) { t.Error(err) }})
		if err != nil {
			t.Fatal(err)
		}
		defer s.Close()
		c := &frameBuilder{t: t}
		occupy := func(slots int) {
			engineOf(s).compactions.Mu.Lock()
			defer engineOf(s).compactions.Mu.Unlock()
			engineOf(s).compactions.Mu.Running = slots
		}
		occupy(1 << 20)
		for range 3 * compactions.Sublevels {
			write(t, s, c, setKeys(10, 10))
			if err := s.Flush(); err != nil {
				t.Fatal(err)
			}
		}
		full.Store(true)
		occupy(0)
		engineOf(s).compactions.GrantAsync()
		time.Sleep(time.Minute)
		if tries := s.health.errorCount(); tries == 0 || tries > 60 {
			t.Errorf("%d compactions have failed in a minute", tries)
		}
		full.Store(false)
		time.Sleep(time.Minute)
		if n := engineOf(s).db.Metrics().Levels[0].Sublevels; n >= compactions.Sublevels {
			t.Errorf("%d sublevels are left when there is room again", n)
		}
	})
}
