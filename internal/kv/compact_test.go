package kv

import (
	"context"
	"errors"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// The caller may cancel after Pebble has picked the compaction but before it is granted. The
// compaction still runs, and nothing panics.
func TestReclaimCanceled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, err := Open(Options{FS: vfs.NewMem(), Dir: "state", OnFatal: func(err error) { t.Error(err) }})
		if err != nil {
			t.Fatal(err)
		}
		write(t, s, &frameBuilder{t: t}, setKeys(10, 10))
		permit := func(running int) {
			engineOf(s).compactions.Mu.Lock()
			defer engineOf(s).compactions.Mu.Unlock()
			engineOf(s).compactions.Mu.Running = running
		}
		permit(1 << 20)
		ctx, leave := context.WithCancel(t.Context())
		ended := make(chan error, 1)
		go func() { ended <- s.CompactAll(ctx, 1<<20, nil) }()
		synctest.Wait() // picked but not yet granted
		leave()
		synctest.Wait()
		permit(0)
		engineOf(s).compactions.GrantAsync()
		synctest.Wait()
		if err := <-ended; err != nil {
			t.Errorf("Reclaim: %v", err)
		}
		if err := s.Close(); err != nil {
			t.Error(err)
		}
	})
}

// A manual compaction may never be granted, as when an earlier one lacks disk space. It must block
// neither Close nor the deletion that would free space (R12).
// Faults: D5 (files need rewriting while compactions have no disk space)
func TestReclaimOnFullDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, err := Open(Options{FS: vfs.NewMem(), Dir: "state", OnFatal: func(err error) { t.Error(err) }})
		if err != nil {
			t.Fatal(err)
		}
		c := &frameBuilder{t: t}
		write(t, s, c, setKeys(10, 10))
		engineOf(s).compactions.Mu.Lock()
		engineOf(s).compactions.Mu.Running = 1 << 20
		engineOf(s).compactions.Mu.Unlock()
		for range 2 { // the second call finds the first request still pending
			ended := make(chan error, 1)
			go func() { ended <- s.CompactAll(t.Context(), 1<<20, nil) }()
			synctest.Wait()
			write(t, s, c, setKeys(10, 10))
			s.health.onNoSpace()
			if err := <-ended; !errors.Is(err, ErrNoSpace) {
				t.Errorf("Reclaim: %v", err)
			}
		}
		if err := s.Close(); err != nil {
			t.Error(err)
		}
	})
}

// Compactions can fill the disk briefly. Two such flush failures with a success in between are not
// a persistent failure.
// Faults: D5 (transient ENOSPC in flushes)
func TestFlushSurvivesBrieflyFullDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var full atomic.Bool
		s, err := Open(Options{FS: fullDiskFS(&full), Dir: "state", StallLimit: 5 * time.Second, OnFatal: func(err error) { t.Error(err) }})
		if err != nil {
			t.Fatal(err)
		}
		defer s.Close()
		c := &frameBuilder{t: t}
		for range 3 {
			write(t, s, c, setKeys(10, 10))
			full.Store(true)
			time.AfterFunc(100*time.Millisecond, func() { full.Store(false) })
			if err := s.Flush(); err != nil {
				t.Fatal(err)
			}
			// Simulated time; the next failure is within the same StallLimit.
			time.Sleep(4 * time.Second)
		}
	})
}

// nearlyFullFS reports the given free space, and lets all writes succeed.
type nearlyFullFS struct {
	vfs.FS
	free *atomic.Uint64
}

func (f nearlyFullFS) GetDiskUsage(string) (vfs.DiskUsage, error) {
	return vfs.DiskUsage{AvailBytes: f.free.Load(), TotalBytes: 1 << 30}, nil
}

// Faults: D5 (a compaction would take the space that the MANIFEST needs)
func TestCompactionLeavesSpareSpace(t *testing.T) {
	var free atomic.Uint64
	disk := nearlyFullFS{vfs.NewMem(), &free}
	fs := fatalSyncFS{FS: disk, disk: disk, h: newHealth(Options{})}
	for bytes, want := range map[uint64]error{spareBytes: syscall.ENOSPC, 2 * spareBytes: nil} {
		free.Store(bytes)
		f, err := fs.Create("output", "pebble-compaction")
		if err != nil {
			t.Fatal(err)
		}
		if _, err := f.Write(make([]byte, spaceCheckBytes)); !errors.Is(err, want) {
			t.Errorf("with %d bytes free: %v, want %v", bytes, err, want)
		}
	}
}
