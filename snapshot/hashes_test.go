package snapshot

import (
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/internal/base/durable"
	"repld/test/support/crashmem"
	"repld/wal"
)

func succeed(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// linkedTable is the path of the only table of a state on the real file system.
type linkedTable string

func (p linkedTable) Checkpoint(dir string) (wal.Position, error) {
	err := errors.Join(os.Mkdir(dir, 0o700), os.Link(string(p), filepath.Join(dir, "a.sst")))
	return wal.Position{Epoch: 1, LSN: 1, Hash: 1}, err
}

// After a restart, a snapshot takes the hash of a table from the ring, if that has the same file.
func TestSnapshotReusesHashesOfRing(t *testing.T) {
	for _, fate := range []string{"unchanged", "replaced", "damaged"} {
		t.Run(fate, func(t *testing.T) {
			dir := t.TempDir()
			table := filepath.Join(dir, "a.sst")
			succeed(t, os.WriteFile(table, []byte("first"), 0o600))
			o := RingOptions{Dir: filepath.Join(dir, "ring"), Live: dir, Cluster: "c", Group: "g", Source: linkedTable(table)}
			r, err := OpenRing(o)
			succeed(t, err)
			_, err = r.Create(t.Context())
			succeed(t, err)
			if fate == "replaced" {
				succeed(t, os.Remove(table))
			}
			if fate != "unchanged" {
				succeed(t, os.WriteFile(table, []byte("other"), 0o600))
			}
			restartAndSend := func() (hashed bool, refusal error) {
				r, err := OpenRing(o)
				succeed(t, err)
				m := NewManager(ManagerOptions{
					Dir: filepath.Join(dir, "staging"), Cluster: "c", Group: "g", Source: o.Source, Ring: r,
					OnProgress: func(Progress) { hashed = true },
				})
				defer m.Close()
				s, err := m.Acquire(t.Context())
				succeed(t, err)
				defer s.Release()
				f, err := s.Open("a.sst")
				succeed(t, err)
				_, err = io.ReadAll(f)
				succeed(t, errors.Join(err, f.Close()))
				return hashed, Check(vfs.Default, s.Dir(), s.Manifest())
			}
			hashed, err := restartAndSend()
			if hashed != (fate == "replaced") || errors.Is(err, ErrCorrupt) != (fate == "damaged") {
				t.Errorf("hashed: %t; check: %v", hashed, err)
			}
			if hashed, err = restartAndSend(); hashed != (fate != "unchanged") || err != nil {
				t.Errorf("after another restart, hashed: %t; check: %v", hashed, err)
			}
		})
	}
}

// slowRing returns a ring that needs five seconds to hash a table.
func slowRing(t *testing.T, fs vfs.FS) *Ring {
	t.Helper()
	r, err := OpenRing(RingOptions{
		FS: fs, Dir: "ring", Live: "state", Cluster: "c", Group: "g", Source: &growingSource{fs: fs}, Rate: 1,
	})
	succeed(t, errors.Join(err, durable.SyncDir(fs, "")))
	return r
}

func TestLiftedRateSpeedsUpRunningCreation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fs := vfs.NewMem()
		r := slowRing(t, fs)
		r.o.Source = &growingSource{fs: fs, tables: []string{"a.sst", "b.sst"}}
		go func() { _, _ = r.Create(t.Context()) }()
		synctest.Wait()
		began := time.Now()
		defer r.LiftRate()()
		_, err := r.Create(t.Context())
		if took := time.Since(began); err != nil || took > 5*time.Second {
			t.Errorf("took %v: %v", took, err)
		}
	})
}

// Neither a checkpoint that is being digested nor one that is being created outlives ForgetAll.
func TestForgottenCheckpointsStayGone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fs := crashmem.New()
		r := slowRing(t, fs)
		digested := make(chan struct{})
		r.o.Digest = func(context.Context, string) (wal.Hash, int64, error) { <-digested; return 1, 1, nil }
		_, err := r.Create(t.Context())
		succeed(t, err)
		pinned, _ := r.Acquire(func(Manifest) bool { return true })
		defer pinned.Release()
		ended := make(chan error)
		go func() { ended <- r.AddDigests(t.Context()) }()
		go func() { _, err := r.Create(t.Context()); ended <- err }()
		synctest.Wait()
		afterCrash := func() int { return len(slowRing(t, fs.CrashClone(vfs.CrashCloneCfg{})).List()) }
		before := afterCrash()
		succeed(t, r.ForgetAll())
		r.Forget(100) // does not weaken the first call
		close(digested)
		err = errors.Join(<-ended, <-ended)
		if !errors.Is(err, ErrClosed) || before != 1 || len(r.List()) != 0 || afterCrash() != 0 {
			t.Errorf("%d before, %d listed, %d after a crash: %v", before, len(r.List()), afterCrash(), err)
		}
	})
}
