package wal

import (
	"context"
	"encoding/binary"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/cespare/xxhash/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
	"go.uber.org/goleak"

	"repld/internal/base/durable"
	"repld/test/support/seed"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// testIdentity is the identity of every log in these tests.
func testIdentity() Identity {
	return Identity{Cluster: "test", Group: "default", Incarnation: [16]byte{1, 2, 3}}
}

// testOptions returns the options for a small in-memory log.
func testOptions(fs vfs.FS) Options {
	return Options{FS: fs, Dir: "wal", Identity: testIdentity(), SegmentBytes: 16 << 10}
}

// blockFS has files that write and sync whole blocks at once, as package aiofs does.
type blockFS struct{ vfs.FS }

func (fs blockFS) OpenReadWrite(name string, c vfs.DiskWriteCategory, o ...vfs.OpenOption) (vfs.File, error) {
	f, err := fs.FS.OpenReadWrite(name, c, o...)
	return &blockFile{File: f}, err
}

// blockFile caches its last write, so it would overwrite changes made through another handle with
// stale bytes.
type blockFile struct {
	vfs.File
	last []byte // up to offset end
	end  int64
}

func (f *blockFile) WriteAt(b []byte, off int64) (int, error) {
	f.last = nil
	return f.File.WriteAt(b, off)
}

func (f *blockFile) WriteSync(b []byte, off int64) error {
	const block = 4096
	from, to := off&^(block-1), (off+int64(len(b))+block-1)&^(block-1)
	whole := make([]byte, to-from)
	if start := f.end - int64(len(f.last)); f.last != nil && from >= start && off <= f.end {
		copy(whole, f.last[from-start:off-start])
	} else if _, err := f.ReadAt(whole[:off-from], from); err != nil {
		return err
	}
	copy(whole[off-from:], b)
	f.last, f.end = whole, to
	if _, err := f.File.WriteAt(whole, from); err != nil {
		return err
	}
	return f.SyncData()
}

// testOpen opens the log and closes it at the end of the test.
func testOpen(t testing.TB, o Options) (*Log, Recovery) {
	t.Helper()
	l, rec, err := Open(o)
	if err != nil {
		t.Fatalf("open: %v", err)
	}
	t.Cleanup(func() { _ = l.Close() }) // closed already, or failed on purpose
	return l, rec
}

// chain builds n frames of count records each that follow prev. Each payload is size random bytes,
// so all frames differ.
func chain(t testing.TB, prev Position, n, count, size int, o FrameOptions) []*Frame {
	t.Helper()
	if o.Epoch == 0 {
		o.Epoch = max(prev.Epoch, 1)
	}
	rng := rand.New(rand.NewPCG(uint64(prev.LSN), uint64(o.Epoch)))
	frames := make([]*Frame, n)
	for i := range frames {
		var recs []Record
		for range count {
			recs = append(recs, Record{Kind: KindEffects, Payload: randomBytes(rng, size)})
		}
		f, err := EncodeFrame(prev, o, recs)
		if err != nil {
			t.Fatalf("encode: %v", err)
		}
		frames[i], prev = f, f.End()
	}
	return frames
}

func randomBytes(rng *rand.Rand, n int) []byte {
	b := make([]byte, n)
	for i := range b {
		b[i] = byte(rng.Uint32())
	}
	return b
}

// appendChain appends single-record frames, syncing after each.
func appendChain(t testing.TB, l *Log, n, size int) []*Frame {
	t.Helper()
	frames := chain(t, l.End(), n, 1, size, FrameOptions{})
	for _, f := range frames {
		mustAppend(t, l, f)
	}
	return frames
}

func mustAppend(t testing.TB, l *Log, frames ...*Frame) {
	t.Helper()
	if _, err := l.AppendFrames(frames); err != nil {
		t.Fatalf("append: %v", err)
	}
}

// readAll reads all available frames after the given LSN.
func readAll(t testing.TB, l *Log, after LSN) []*Frame {
	t.Helper()
	r, err := l.NewReader(after)
	if err != nil {
		t.Fatalf("reader: %v", err)
	}
	defer r.Close()
	var out []*Frame
	for {
		f, err := r.TryNext()
		if err != nil {
			t.Fatalf("read: %v", err)
		}
		if f == nil {
			return out
		}
		out = append(out, f)
	}
}

// sameFrames checks that two runs of frames are the same bytes.
func sameFrames(t testing.TB, got, want []*Frame) {
	t.Helper()
	if len(got) != len(want) {
		t.Fatalf("%d frames, want %d", len(got), len(want))
	}
	for i := range got {
		if string(got[i].Bytes) != string(want[i].Bytes) {
			t.Fatalf("frame %d differs: LSN %d to %d, want %d to %d", i, got[i].First, got[i].Last(), want[i].First, want[i].Last())
		}
	}
}

// testContext returns a context that expires if the test hangs.
func testContext(t testing.TB) context.Context {
	ctx, cancel := context.WithTimeout(context.Background(), 20*time.Second)
	t.Cleanup(cancel)
	return ctx
}

// seededRand returns a generator whose seed a failing test prints.
func seededRand(t testing.TB) *rand.Rand { return rand.New(rand.NewPCG(seed.Seed(t), 1)) }

// readRaw and writeRaw change bytes of a stopped log.
func readRaw(t testing.TB, fs vfs.FS, path string) []byte {
	t.Helper()
	b, err := durable.ReadFile(fs, path, 1<<30)
	if err != nil {
		t.Fatal(err)
	}
	return b
}

func writeRaw(t testing.TB, fs vfs.FS, path string, b []byte) {
	t.Helper()
	if err := durable.WriteFile(fs, path, slices.Clone(b)); err != nil {
		t.Fatal(err)
	}
}

func sorted(s []string) []string {
	slices.Sort(s)
	return s
}

// editSegmentHeader modifies a segment header and recomputes its checksum.
func editSegmentHeader(b []byte, change func(b []byte)) {
	change(b)
	binary.LittleEndian.PutUint64(b[248:], xxhash.Sum64(b[:248]))
}
