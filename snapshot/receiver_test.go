package snapshot

import (
	"bytes"
	"errors"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/cespare/xxhash/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/internal/base/durable"
	"repld/test/support/crashmem"
	"repld/wal"
)

// fileContents maps the file names of a snapshot to their contents.
type fileContents map[string]string

func (p fileContents) manifest(id string) Manifest {
	m := sample()
	m.ID, m.Files = id, nil
	for _, name := range slices.Sorted(maps.Keys(p)) {
		m.Files = append(m.Files, File{name, int64(len(p[name])), wal.Hash(xxhash.Sum64String(p[name]))})
	}
	return m
}

func begin(t *testing.T, fs vfs.FS, m Manifest) (*Receiver, map[string]int64) {
	t.Helper()
	r := NewReceiver(fs, "g/incoming")
	have, err := r.Begin(t.Context(), m)
	if err != nil {
		t.Fatal(err)
	}
	return r, have
}

func send(r *Receiver, name, content string) error {
	w, err := r.File(name)
	if err != nil {
		return err
	}
	for len(content) > 0 {
		n := min(3, len(content))
		if _, err := w.Write([]byte(content[:n])); err != nil {
			return errors.Join(err, w.Close())
		}
		content = content[n:]
	}
	return w.Close()
}

func sendAll(t *testing.T, r *Receiver, p fileContents, have map[string]int64) {
	t.Helper()
	for name, content := range p {
		if _, ok := have[name]; ok {
			continue
		}
		if err := send(r, name, content); err != nil {
			t.Fatal(err)
		}
	}
	if err := r.Wait(); err != nil {
		t.Fatal(err)
	}
}

var abc = fileContents{"a": "first file", "b": "", "c.sst": "third"}

// TestReceive: a transfer resumes by file, in the same snapshot and in a later one, and damaged
// content is not kept.
func TestReceive(t *testing.T) {
	fs := vfs.NewMem()
	r, have := begin(t, fs, abc.manifest("one"))
	if len(have) != 0 {
		t.Fatalf("have %v in an empty directory", have)
	}
	if err := send(r, "a", abc["a"]); err != nil {
		t.Fatal(err)
	}
	if err := send(r, "c.sst", "thirt"); !errors.Is(err, ErrCorrupt) {
		t.Errorf("wrong content: %v, want ErrCorrupt", err)
	}
	if err := send(r, "c.sst", "thi"); !errors.Is(err, ErrCorrupt) {
		t.Errorf("short content: %v, want ErrCorrupt", err)
	}
	if err := send(r, "c.sst", "third and more"); !errors.Is(err, ErrCorrupt) {
		t.Errorf("long content: %v, want ErrCorrupt", err)
	}
	if err := send(r, "../evil", "x"); !errors.Is(err, ErrUnknownFile) {
		t.Errorf("unknown file: %v, want ErrUnknownFile", err)
	}
	if err := r.Complete("g/state.new"); !errors.Is(err, ErrIncomplete) {
		t.Errorf("Complete without all files: %v, want ErrIncomplete", err)
	}
	overwrite(t, fs, "g/incoming/b.part", "left by a crash")

	later := maps.Clone(abc)
	later["c.sst"], later["d"] = "changed", "new"
	r, have = begin(t, fs, later.manifest("two"))
	if want := map[string]int64{"a": 10}; !maps.Equal(have, want) {
		t.Fatalf("have %v, want %v", have, want)
	}
	sendAll(t, r, later, have)
	if err := r.Complete("g/state.new"); err != nil {
		t.Fatal(err)
	}
	if err := r.Complete("g/state.new"); !errors.Is(err, ErrClosed) {
		t.Errorf("second Complete: %v", err)
	}
	checkTarget(t, fs, later)
	if names, err := fs.List("g"); err != nil || !slices.Equal(names, []string{"state.new"}) {
		t.Errorf("left in the parent: %v %v", names, err)
	}
}

func checkTarget(t *testing.T, fs vfs.FS, p fileContents) {
	t.Helper()
	m, err := ReadManifest(fs, "g/state.new")
	if err != nil {
		t.Fatal(err)
	}
	if err := Check(fs, "g/state.new", m); err != nil {
		t.Fatal(err)
	}
	if want := p.manifest(m.ID); !slices.Equal(m.Files, want.Files) {
		t.Fatalf("target holds %v, want %v", m.Files, want.Files)
	}
}

func overwrite(t *testing.T, fs vfs.FS, name, content string) {
	t.Helper()
	if err := durable.WriteFile(fs, name, []byte(content)); err != nil {
		t.Fatal(err)
	}
}

// TestCompleteReadsBack checks that files are verified as stored, not just as received.
func TestCompleteReadsBack(t *testing.T) {
	fs := vfs.NewMem()
	m := abc.manifest("one")
	r, _ := begin(t, corruptingFS{fs}, m)
	// "a" is last, as no file is accepted after a failure.
	for _, name := range []string{"b", "c.sst", "a"} {
		if err := send(r, name, abc[name]); err != nil {
			t.Fatal(err)
		}
	}
	if err := r.Complete("g/state.new"); !errors.Is(err, ErrCorrupt) {
		t.Fatalf("damaged on its way to the disk: %v, want ErrCorrupt", err)
	}
	if _, err := r.File("a"); !errors.Is(err, ErrCorrupt) {
		t.Errorf("the next file after a failure: %v, want ErrCorrupt", err)
	}
	r, have := begin(t, fs, m)
	if _, ok := have["a"]; ok || len(have) != 2 {
		t.Fatalf("have %v", have)
	}
	sendAll(t, r, abc, have)
	if err := fs.Rename("g/incoming/a", "g/a"); err != nil {
		t.Fatal(err)
	}
	if err := r.Complete("g/state.new"); !errors.Is(err, ErrIncomplete) {
		t.Fatalf("a file that went away: %v, want ErrIncomplete", err)
	}
	if err := fs.Rename("g/a", "g/incoming/a"); err != nil {
		t.Fatal(err)
	}
	overwrite(t, fs, "g/incoming/unlisted", "x")
	if err := r.Complete("g/state.new"); !errors.Is(err, ErrUnknownFile) {
		t.Fatalf("unlisted: %v, want ErrUnknownFile", err)
	}
	if _, err := fs.Stat("g/state.new"); !isNotExist(err) {
		t.Fatalf("target after refusals: %v", err)
	}
	r, have = begin(t, fs, m)
	if len(have) != 3 {
		t.Fatalf("have %v", have)
	}
	if err := r.Complete("g/state.new"); err != nil {
		t.Fatal(err)
	}
	checkTarget(t, fs, abc)
}

// TestStop checks that Stop does not wait for all received files, and that the next transfer can
// use the directory immediately.
func TestStop(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fs, gate := vfs.NewMem(), make(chan struct{})
		r, _ := begin(t, gatedFS{fs, gate}, abc.manifest("one"))
		for name, content := range abc {
			if err := send(r, name, content); err != nil {
				t.Fatal(err)
			}
		}
		synctest.Wait() // one file is being synced
		stopped := make(chan struct{})
		go func() {
			defer close(stopped)
			r.Stop()
		}()
		synctest.Wait() // Stop waits for it
		close(gate)
		<-stopped
		r, have := begin(t, fs, abc.manifest("one"))
		if len(have) != 1 {
			t.Errorf("kept after Stop: %v, want only the one whose sync was under way", have)
		}
		sendAll(t, r, abc, have)
		if err := r.Complete("g/state.new"); err != nil {
			t.Fatal(err)
		}
		checkTarget(t, fs, abc)
	})
}

// gatedFS blocks syncs until gate is closed.
type gatedFS struct {
	vfs.FS
	gate chan struct{}
}

func (fs gatedFS) Create(name string, c vfs.DiskWriteCategory) (vfs.File, error) {
	f, err := fs.FS.Create(name, c)
	return gatedFile{f, fs.gate}, err
}

type gatedFile struct {
	vfs.File
	gate chan struct{}
}

func (f gatedFile) Sync() error {
	<-f.gate
	return f.File.Sync()
}

// corruptingFS changes a byte of file "a" as it is written.
type corruptingFS struct{ vfs.FS }

func (fs corruptingFS) Create(name string, c vfs.DiskWriteCategory) (vfs.File, error) {
	f, err := fs.FS.Create(name, c)
	if err == nil && fs.PathBase(name) == "a"+partSuffix {
		f = corruptingFile{f}
	}
	return f, err
}

type corruptingFile struct{ vfs.File }

func (f corruptingFile) Write(b []byte) (int, error) {
	b = bytes.Clone(b)
	b[0] ^= 1
	return f.File.Write(b)
}

func TestCheck(t *testing.T) {
	for _, tc := range []struct {
		name string
		fn   func(t *testing.T, fs vfs.FS)
		want error
	}{
		{"extra", func(t *testing.T, fs vfs.FS) { overwrite(t, fs, "d/x", "") }, ErrUnknownFile},
		{"missing", func(t *testing.T, fs vfs.FS) { _ = fs.Remove("d/b") }, ErrIncomplete},
		{"damaged", func(t *testing.T, fs vfs.FS) { overwrite(t, fs, "d/a", "first filE") }, ErrCorrupt},
		{"longer", func(t *testing.T, fs vfs.FS) { overwrite(t, fs, "d/b", "x") }, ErrCorrupt},
		{"none", func(*testing.T, vfs.FS) {}, nil},
	} {
		fs := vfs.NewMem()
		if err := fs.MkdirAll("d", 0o755); err != nil {
			t.Fatal(err)
		}
		for name, content := range abc {
			overwrite(t, fs, "d/"+name, content)
		}
		tc.fn(t, fs)
		if err := Check(fs, "d", abc.manifest("x")); !errors.Is(err, tc.want) {
			t.Errorf("%s: %v, want %v", tc.name, err, tc.want)
		}
	}
}

// TestInstallCrash checks that after a power failure at any point, the target is absent or holds
// the complete old or new snapshot, and the transfer can be resumed (D22).
// Faults: D22 (a power cut at each operation of an install)
func TestInstallCrash(t *testing.T) {
	old := fileContents{"a": "old", "z": "gone in the new one"}
	for seed := range uint64(40) {
		fs := crashmem.New()
		rng := rand.New(rand.NewPCG(seed, 1))
		if err := fs.MkdirAll("g", 0o755); err != nil {
			t.Fatal(err)
		}
		if err := errors.Join(durable.SyncDir(fs, ""), durable.SyncDir(fs, "g")); err != nil {
			t.Fatal(err)
		}
		if seed%2 == 0 {
			r, have := begin(t, fs, old.manifest("old"))
			sendAll(t, r, old, have)
			if err := r.Complete("g/state.new"); err != nil {
				t.Fatal(err)
			}
		}
		crash := &crashingFS{FS: fs, mem: fs, rng: rng, at: int(seed)}
		r := NewReceiver(crash, "g/incoming")
		if have, err := r.Begin(t.Context(), abc.manifest("new")); err != nil {
			t.Fatal(err)
		} else {
			sendAll(t, r, abc, have)
		}
		if err := r.Complete("g/state.new"); err != nil {
			t.Fatal(err)
		}
		for i, clone := range append(crash.clones, fs.CrashClone(vfs.CrashCloneCfg{})) {
			m, err := ReadManifest(clone, "g/state.new")
			if isNotExist(err) {
				if _, err := clone.Stat("g/state.new"); !isNotExist(err) {
					t.Fatalf("seed %d, crash %d: target without manifest: %v", seed, i, err)
				}
			} else if err == nil {
				err = Check(clone, "g/state.new", m)
				if err != nil {
					t.Fatalf("seed %d, crash %d: %v", seed, i, err)
				}
			} else {
				t.Fatalf("seed %d, crash %d: %v", seed, i, err)
			}
			r, have := begin(t, clone, abc.manifest("again"))
			sendAll(t, r, abc, have)
			if err := r.Complete("g/state.new"); err != nil {
				t.Fatalf("seed %d, crash %d: resume: %v", seed, i, err)
			}
			checkTarget(t, clone, abc)
		}
	}
}

// crashingFS records what a power failure would leave before each create, rename and removal.
type crashingFS struct {
	mu sync.Mutex // files are synced concurrently
	vfs.FS
	mem    *crashmem.FS
	rng    *rand.Rand
	at     int
	clones []*crashmem.FS
}

func (c *crashingFS) clone() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.clones = append(c.clones, c.mem.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: c.rng.IntN(101), RNG: c.rng}))
}

func (c *crashingFS) Rename(oldname, newname string) error {
	c.clone()
	defer c.clone()
	return c.FS.Rename(oldname, newname)
}

func (c *crashingFS) RemoveAll(name string) error {
	c.clone()
	defer c.clone()
	return c.FS.RemoveAll(name)
}

func (c *crashingFS) Create(name string, cat vfs.DiskWriteCategory) (vfs.File, error) {
	c.clone()
	return c.FS.Create(name, cat)
}
