package tables

import (
	"bytes"
	"errors"
	"io"
	"math/rand/v2"
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"repld/test/support/crashmem"
	"repld/test/support/seed"
)

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

// A sync covers every byte before it. Reads return what the file has, with fewer calls.
func TestBuffers(t *testing.T) {
	rng, disk := rand.New(rand.NewPCG(seed.Seed(t), 0)), crashmem.New()
	calls := map[errorfs.OpKind]int{}
	files := errorfs.Wrap(disk, errorfs.InjectorFunc(func(op errorfs.Op) error {
		calls[op.Kind]++
		return nil
	}))
	want, buffers := make([]byte, 1<<20+rng.IntN(4096)), NewBuffers(8<<20)
	_, _ = rand.NewChaCha8([32]byte{}).Read(want) // never fails
	w := buffers.Writer(must(files.Create("table", vfs.WriteCategoryUnspecified)))
	for rest := want; len(rest) > 0; {
		rest = rest[must(w.Write(rest[:min(len(rest), 1+rng.IntN(4096))])):]
	}
	if err := errors.Join(w.Sync(), must(disk.OpenDir("")).Sync()); err != nil {
		t.Fatal(err)
	}
	durable := must(io.ReadAll(must(disk.CrashClone(vfs.CrashCloneCfg{}).Open("table"))))
	if err := w.Close(); err != nil || !bytes.Equal(durable, want) || calls[errorfs.OpFileWrite] > 5 {
		t.Fatalf("%d of %d bytes are durable after %v: %v", len(durable), len(want), calls, err)
	}

	r := buffers.Reader(must(files.Open("table")))
	read := func(offset, size int) {
		got := make([]byte, size)
		n, err := r.ReadAt(got, int64(offset))
		if !bytes.Equal(got[:n], want[offset:min(offset+size, len(want))]) || (err == nil) != (n == size) {
			t.Fatalf("%d of %d bytes at %d: %v", n, size, offset, err)
		}
	}
	for offset := 0; offset < len(want); offset += 2048 {
		read(offset, 2048)
	}
	if calls[errorfs.OpFileReadAt] > 20 {
		t.Errorf("a scan takes %d calls", calls[errorfs.OpFileReadAt])
	}
	for range 2000 {
		read(rng.IntN(len(want)), 1+rng.IntN(20<<10))
	}
	if err := r.Close(); err != nil {
		t.Error(err)
	}
}

// fullFile is a file on a full disk.
type fullFile struct {
	vfs.File
	closed int
}

func (*fullFile) Write([]byte) (int, error)  { return 0, syscall.ENOSPC }
func (*fullFile) SyncTo(int64) (bool, error) { return true, nil }
func (*fullFile) Fd() uintptr                { return vfs.InvalidFd }

func (f *fullFile) Close() error {
	f.closed++
	return nil
}

// A table that could not be written is not reported as synced, and gives its space back.
func TestFailedWriteClosesTable(t *testing.T) {
	for _, size := range []int{1, 1 << 20} {
		file := new(fullFile)
		buffered := NewBuffers(0).Writer(file)
		w := vfs.NewSyncingFile(buffered, vfs.SyncingFileOptions{}) // as Pebble does
		must(w.Write([]byte("block")))
		if full, _ := buffered.SyncTo(5); full {
			t.Error("a partial sync claims the buffer")
		}
		_, _ = w.Write(make([]byte, size)) // only the large one fails
		for _, call := range []func() error{w.Close, w.Sync, buffered.Sync, buffered.Close} {
			if err := call(); !errors.Is(err, syscall.ENOSPC) || file.closed != 1 {
				t.Errorf("the file is closed %d times after %v", file.closed, err)
			}
		}
	}
}
