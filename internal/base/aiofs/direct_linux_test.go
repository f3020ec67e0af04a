//go:build !portable

package aiofs

import (
	"bytes"
	"math/rand/v2"
	"path/filepath"
	"sync"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/test/support/seed"
	"repld/test/support/testenv"
)

// TestWriteSync checks the file contents for any alignment and order of writes, including a mix
// with normal writes. Readers must see each write as soon as it returns.
func TestWriteSync(t *testing.T) {
	const size = 4 << 20
	fs, path := New(vfs.Default), filepath.Join(t.TempDir(), "x")
	plain, err := fs.Create(path, vfs.WriteCategoryUnspecified)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := plain.Write(make([]byte, size)); err != nil {
		t.Fatal(err)
	}
	if err := plain.Close(); err != nil {
		t.Fatal(err)
	}
	open := func() *aioFile {
		f, err := fs.OpenReadWrite(path, vfs.WriteCategoryUnspecified)
		if err != nil {
			t.Fatal(err)
		}
		return f.(*aioFile)
	}
	f := open()
	defer func() { _ = f.Close() }()
	reader, err := fs.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	defer reader.Close()
	seed := seed.Seed(t)
	r := rand.New(rand.NewPCG(seed, 0))
	want, off, direct := make([]byte, size), int64(r.IntN(5000)), 0
	for i := 0; off < size; i++ {
		b := make([]byte, 1+r.IntN([]int{100, 5000, 300_000, 2 << 20}[max(0, r.IntN(30)-26)]))
		for i := range b {
			b[i] = byte(r.Uint32())
		}
		kind := r.IntN(10)
		switch kind {
		case 0:
			if err := f.Close(); err != nil {
				t.Fatal(err)
			}
			f = open()
			fallthrough
		default:
			err = f.WriteSync(b, off)
		case 1:
			_, err = f.WriteAt(b, off) // not synced; the next write may still be direct
		}
		if err != nil {
			t.Fatal(err)
		}
		if f.direct.fd > 0 {
			direct++
		}
		if end := off + int64(len(b)); end > int64(len(want)) {
			want = append(want, make([]byte, end-int64(len(want)))...)
		}
		copy(want[off:], b)
		got := make([]byte, len(b)+int(min(off, 9000)))
		if _, err := reader.ReadAt(got, off+int64(len(b)-len(got))); err != nil || !bytes.Equal(got, want[off+int64(len(b)-len(got)):][:len(got)]) {
			t.Fatalf("write %d of kind %d, %d bytes at %d, is not what is read: %v", i, kind, len(b), off, err)
		}
		off += int64(max(0, len(b)-r.IntN(2)*64)) // the log overwrites its terminator
	}
	t.Logf("%d writes past the kernel's cache", direct)
}

// Writes bypass the page cache if the kernel and the file system allow it, and otherwise fall back
// to normal writes.
func TestWriteSyncFallsBack(t *testing.T) {
	path := filepath.Join(t.TempDir(), "x")
	f, err := New(vfs.Default).Create(path, vfs.WriteCategoryUnspecified)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	a := f.(*aioFile)
	for i := range 3 { // each makes the file longer
		if err := a.WriteSync([]byte("abc"), int64(3*i)); err != nil {
			t.Fatal(err)
		}
	}
	got := make([]byte, 9)
	if _, err := a.ReadAt(got, 0); err != nil || string(got) != "abcabcabc" {
		t.Errorf("%q, %v", got, err)
	}
	if err := a.File.Close(); err != nil {
		t.Fatal(err)
	}
	if err := a.WriteSync([]byte("abc"), 0); err == nil {
		t.Error("a closed file was written")
	}
}

// Reading data that is already written does not interfere with concurrent appends.
func TestWriteSyncWhileRead(t *testing.T) {
	testenv.Long(t)
	fs, path := New(vfs.Default), filepath.Join(t.TempDir(), "x")
	f, err := fs.Create(path, vfs.WriteCategoryUnspecified)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	const size = 1 << 20
	if _, err := f.Write(make([]byte, size)); err != nil {
		t.Fatal(err)
	}
	if err := f.Sync(); err != nil {
		t.Fatal(err)
	}
	var (
		mu      sync.Mutex
		written int64
		over    bool
		readers sync.WaitGroup
	)
	for range 2 {
		readers.Go(func() {
			in, err := fs.Open(path)
			if err != nil {
				t.Error(err)
				return
			}
			defer in.Close()
			for i := 0; ; i++ {
				mu.Lock()
				end, stop := written, over
				mu.Unlock()
				got := make([]byte, min(end, 6000))
				if _, err := in.ReadAt(got, end-int64(len(got))); err != nil {
					t.Error(err)
					return
				}
				if n := bytes.Count(got, []byte{7}); n != len(got) {
					t.Errorf("%d of %d bytes before %d", n, len(got), end)
					return
				}
				if stop {
					return
				}
			}
		})
	}
	seven := bytes.Repeat([]byte{7}, 700)
	for off := int64(0); off+1000 < size && !t.Failed(); off += 700 {
		if err := f.(*aioFile).WriteSync(seven, off); err != nil {
			t.Error(err)
		}
		mu.Lock()
		written = off + 700
		mu.Unlock()
	}
	mu.Lock()
	over = true
	mu.Unlock()
	readers.Wait()
	if err := f.Sync(); err != nil {
		// A page that could not be dropped from the cache would be reported here.
		t.Error(err)
	}
}
