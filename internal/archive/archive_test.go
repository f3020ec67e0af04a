package archive

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/cespare/xxhash/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/wal"
)

// source creates a state whose files have the given contents.
func source(t *testing.T, lsn wal.LSN, contents ...string) BackupSource {
	t.Helper()
	s := BackupSource{FS: vfs.Default, Dir: t.TempDir(), Node: "a", Position: wal.Position{Epoch: 1, LSN: lsn, Hash: wal.Hash(lsn)}, Digest: 7}
	for i, text := range contents {
		name := fmt.Sprintf("%06d.sst", i)
		if err := os.WriteFile(filepath.Join(s.Dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		s.Files = append(s.Files, File{Name: name, Size: int64(len(text)), Hash: wal.Hash(xxhash.Sum64String(text))})
	}
	return s
}

func frames(t *testing.T, from wal.Position, epoch wal.Epoch, n int) []*wal.Frame {
	t.Helper()
	var out []*wal.Frame
	for range n {
		f, err := wal.EncodeFrame(from, wal.FrameOptions{Epoch: epoch, Codec: wal.CodecNone, Time: time.Unix(1, 0)}, []wal.Record{{Kind: wal.KindMark, Payload: []byte("m")}, {Kind: wal.KindMark, Payload: []byte("n")}})
		if err != nil {
			t.Fatal(err)
		}
		out = append(out, f)
		from = f.End()
	}
	return out
}

// Check detects every flipped byte, and every missing or truncated object.
func TestCheckFindsEveryFlippedByte(t *testing.T) {
	for _, keyed := range []bool{false, true} {
		t.Run(fmt.Sprintf("key=%t", keyed), func(t *testing.T) {
			dir := t.TempDir()
			o := Options{URL: "file://" + dir, Cluster: "shop", Create: true}
			if keyed {
				o.KeyFile = filepath.Join(t.TempDir(), "key")
				if _, err := NewKey(o.KeyFile); err != nil {
					t.Fatal(err)
				}
			}
			ctx := t.Context()
			a, err := Open(ctx, o)
			if err != nil {
				t.Fatal(err)
			}
			if _, err := a.CreateBackup(ctx, source(t, 4, "one", "two"), nil); err != nil {
				t.Fatal(err)
			}
			if _, err := a.PutFrames(ctx, frames(t, wal.Position{Epoch: 1, LSN: 4, Hash: 4}, 1, 2)); err != nil {
				t.Fatal(err)
			}
			check := func() error {
				a, err := Open(ctx, o)
				if err != nil {
					return err
				}
				_, err = a.Check(ctx, true, nil)
				return err
			}
			if err := check(); err != nil {
				t.Fatal(err)
			}
			o.Create = false
			flips := 0
			err = filepath.WalkDir(dir, func(path string, d os.DirEntry, err error) error {
				if err != nil || d.IsDir() {
					return err
				}
				whole, err := os.ReadFile(path)
				if err != nil {
					return err
				}
				step := 1
				if testing.Short() {
					step = 5
				}
				if keyed && os.Getenv("NIGHTLY") == "" {
					step = 11 // a sample suffices to show that age verifies its checksums
				}
				for i := 0; i < len(whole); i += step {
					bad := bytes.Clone(whole)
					bad[i] ^= 1 << (i % 8)
					if err := os.WriteFile(path, bad, 0o600); err != nil {
						return err
					}
					if err := check(); err == nil {
						t.Errorf("byte %d of %s was flipped and not found", i, path)
					}
					flips++
				}
				if err := os.WriteFile(path, whole[:len(whole)-1], 0o600); err != nil {
					return err
				}
				if check() == nil {
					t.Errorf("%s was cut short, and that was not found", path)
				}
				return os.WriteFile(path, whole, 0o600)
			})
			if err != nil || flips < 100 {
				t.Fatalf("%d flips: %v", flips, err)
			}
			if err := check(); err != nil {
				t.Fatal(err)
			}
		})
	}
}

// With two branches, the path follows the higher epoch, even from the middle of the other branch's
// chunk, and never skips a gap.
func TestPath(t *testing.T) {
	ctx := t.Context()
	a, err := Open(ctx, Options{URL: "file://" + t.TempDir(), Cluster: "shop", Create: true})
	if err != nil {
		t.Fatal(err)
	}
	from := wal.Position{Epoch: 1, LSN: 4, Hash: 4}
	old := frames(t, from, 1, 8)
	branch := frames(t, old[4].End(), 2, 5) // the last 3 were discarded
	put := func(f ...*wal.Frame) {
		t.Helper()
		if _, err := a.PutFrames(ctx, f); err != nil {
			t.Fatal(err)
		}
	}
	put(old[:2]...)
	put(old[2:]...) // extends beyond the branch point
	put(branch[:2]...)
	put(branch[1:]...) // another node's, overlapping
	chunks, err := a.Chunks(ctx)
	if err != nil {
		t.Fatal(err)
	}
	walk := func(epoch wal.Epoch) (out []wal.Hash) {
		t.Helper()
		path, err := ReplayPath(chunks, from, epoch)
		if err != nil {
			t.Fatal(err)
		}
		if err := a.Frames(ctx, path)(from, func(f *wal.Frame) error { out = append(out, f.Hash); return nil }); err != nil {
			t.Fatal(err)
		}
		return out
	}
	if got := walk(0); len(got) != 10 || got[4] != old[4].Hash || got[9] != branch[4].Hash {
		t.Fatalf("%d frames: %v", len(got), got)
	}
	if got := walk(1); len(got) != 8 || got[7] != old[7].Hash {
		t.Fatalf("%d frames of epoch 1: %v", len(got), got)
	}
	if _, err := ReplayPath(append(chunks[:1:1], chunks[2:]...), from, 0); !errors.Is(err, ErrGap) {
		t.Fatalf("a piece is missing: %v", err)
	}
	if _, err := ReplayPath(chunks, wal.Position{Epoch: 1, LSN: 4, Hash: 5}, 0); !errors.Is(err, ErrGap) {
		t.Fatalf("another history: %v", err)
	}
}

// No path starts from a backup of discarded records, whether or not the new epoch has reached its
// LSN, and wherever the chunks begin.
func TestFollowDiscardedHistory(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	from := wal.Position{Epoch: 1, LSN: 4, Hash: 4}
	old := frames(t, from, 1, 8)            // LSN 5 to 20
	branch := frames(t, old[3].End(), 2, 8) // LSN 13 to 28
	good, gaveUp := old[1].End(), old[6].End()
	for _, tc := range []struct {
		name   string
		pieces [][]*wal.Frame
		good   int // number of steps from the valid backup
	}{
		{"not as far", [][]*wal.Frame{old, branch[:1]}, 2},
		{"just as far", [][]*wal.Frame{old, branch[:3]}, 2},
		{"further, with a piece around it", [][]*wal.Frame{old, branch}, 2},
		{"further, with a piece behind it", [][]*wal.Frame{old, branch[:3], branch[3:]}, 3},
		{"no newer one is archived yet", [][]*wal.Frame{old}, 1},
	} {
		a, err := Open(ctx, Options{URL: "file://" + t.TempDir(), Cluster: "shop", Create: true})
		if err != nil {
			t.Fatal(err)
		}
		for _, p := range tc.pieces {
			if _, err := a.PutFrames(ctx, p); err != nil {
				t.Fatal(err)
			}
		}
		bad := source(t, gaveUp.LSN, "one")
		bad.Position = gaveUp
		if _, err := a.CreateBackup(ctx, bad, nil); err != nil {
			t.Fatal(err)
		}
		chunks, err := a.Chunks(ctx)
		if err != nil {
			t.Fatal(err)
		}
		lost := len(tc.pieces) > 1
		for _, to := range []wal.LSN{0, gaveUp.LSN} {
			if _, err := a.VerifiedReplayPath(ctx, chunks, gaveUp, to, 0); errors.Is(err, ErrHistory) != lost {
				t.Errorf("%s: to %d: %v", tc.name, to, err)
			}
		}
		if _, err := a.VerifiedReplayPath(ctx, chunks, gaveUp, 0, 1); err != nil {
			t.Errorf("%s: epoch 1: %v", tc.name, err)
		}
		if path, err := a.VerifiedReplayPath(ctx, chunks, good, 0, 0); err != nil || len(path) != tc.good {
			t.Errorf("%s: the good one: %v, %v", tc.name, path, err)
		}
		if _, err := a.Check(ctx, false, nil); (err != nil) != lost {
			t.Errorf("%s: check with the bad one alone: %v", tc.name, err)
		}
		ok := source(t, good.LSN, "one")
		ok.Position = good
		if _, err := a.CreateBackup(ctx, ok, nil); err != nil {
			t.Fatal(err)
		}
		if r, err := a.Check(ctx, false, nil); err != nil || r.From != good || r.To != tc.pieces[len(tc.pieces)-1][len(tc.pieces[len(tc.pieces)-1])-1].End() {
			t.Errorf("%s: check %+v, %v", tc.name, r, err)
		}
		// A backup of the newer history whose log is not archived yet.
		if _, err := a.VerifiedReplayPath(ctx, chunks, frames(t, old[3].End(), 3, 1)[0].End(), 0, 0); err != nil {
			t.Errorf("%s: a backup ahead of the log: %v", tc.name, err)
		}
	}
}

// hookStore calls a function before each Put and List.
type hookStore struct {
	Store
	before func(key string)
}

func (m *hookStore) Put(ctx context.Context, key string, r io.Reader, n int64) error {
	m.before(key)
	return m.Store.Put(ctx, key, r, n)
}

func (m *hookStore) List(ctx context.Context, prefix, after string, fn func(ObjectInfo) error) error {
	m.before(prefix)
	return m.Store.List(ctx, prefix, after, fn)
}

// An Expire that runs during a resumed backup either deletes none of its objects or reports the
// loss.
func TestExpireDuringCreate(t *testing.T) {
	t.Parallel()
	for _, during := range []string{"backups", "objects"} {
		ctx := t.Context()
		m := &hookStore{Store: newFileStore(t.TempDir()), before: func(string) {}}
		a, err := Open(ctx, Options{Store: m, Cluster: "shop", Create: true})
		if err != nil {
			t.Fatal(err)
		}
		src := source(t, 4, "one", "two")
		old, err := a.CreateBackup(ctx, src, nil)
		if err != nil {
			t.Fatal(err)
		}
		if err := m.Delete(ctx, a.objectKey(old.manifestName())); err != nil {
			// Simulate an interrupted attempt.
			t.Fatal(err)
		}
		create := func() {
			if _, err := a.CreateBackup(ctx, src, nil); err != nil {
				t.Error(err)
			}
		}
		expire := func() error {
			_, err := a.Expire(ctx, RetentionPolicy{Keep: 1, Grace: -1})
			return err
		}
		meddled := false
		once := func(part string, fn func()) {
			m.before = func(key string) {
				if strings.Contains(key, part) && !meddled {
					meddled = true
					fn()
				}
			}
		}
		if during == "objects" { // run a whole backup during Expire
			once("/objects/", create)
			if err := expire(); !errors.Is(err, ErrNotFound) {
				t.Errorf("expire has removed what a new backup names: %v", err)
			}
			create()
		} else { // expire just before the backup's manifest is written
			once(".json", func() {
				if err := expire(); err != nil {
					t.Error(err)
				}
			})
			create()
		}
		if _, err := a.Check(ctx, true, nil); err != nil {
			t.Errorf("expire during %s: %v", during, err)
		}
	}
}

// An unmounted directory is not mistaken for the archive.
func TestArchiveGone(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	a, err := Open(t.Context(), Options{URL: "file://" + dir, Cluster: "shop", Create: true})
	if err != nil {
		t.Fatal(err)
	}
	if err := os.Rename(filepath.Join(dir, "shop"), filepath.Join(t.TempDir(), "unmounted")); err != nil {
		t.Fatal(err)
	}
	if _, err := a.PutFrames(t.Context(), frames(t, wal.Position{}, 1, 1)); !errors.Is(err, ErrNotFound) {
		t.Errorf("log: %v", err)
	}
	if _, err := a.CreateBackup(t.Context(), source(t, 4, "one"), nil); !errors.Is(err, ErrNotFound) {
		t.Errorf("backup: %v", err)
	}
	if all, err := os.ReadDir(dir); err != nil || len(all) != 0 {
		t.Errorf("written into the empty folder: %v, %v", all, err)
	}
}
