//go:build integration

package golden

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/internal/archive"
	"repld/internal/kv"
	"repld/snapshot"
	"repld/test/support/testenv"
	"repld/wal"
)

// TestWrite generates the golden directories.
func TestWrite(t *testing.T) {
	testenv.OptIn(t, "REPLD_WRITE_GOLDEN", "write the golden data of a new format")
	if _, err := os.Stat(version); err == nil {
		t.Fatalf("%s is there and is never changed", version)
	}
	work := t.TempDir()
	home := filepath.Join(work, "node")
	run(t, home, func(ask func(string) string) {
		for _, line := range []string{"SET plain value", "SET number 41", "INCR number", "SET leaving soon PX 4102444800000", "REPLD.ONCE id-1 604800000 SET once done", "SET gone x", "DEL gone"} {
			if got := ask(line); strings.HasPrefix(got, "-") {
				t.Fatalf("%s: %s", line, got)
			}
		}
	})
	var want expected
	group := filepath.Join(home, "groups", "default")
	rep, err := kv.VerifyDir(t.Context(), vfs.Default, filepath.Join(group, "state"), nil)
	must(t, err)
	want.State, want.Digest, want.Keys = rep.Position, rep.Digest.Hash, rep.Keys
	var frames []*wal.Frame
	logged, err := wal.Verify(vfs.Default, filepath.Join(group, "wal"), wal.VerifyOptions{OnFrame: func(f *wal.Frame) error { frames = append(frames, f); return nil }})
	must(t, err)
	want.Log, want.Epoch = logged.End, logged.End.Epoch

	store, err := kv.Open(kv.Options{Dir: filepath.Join(group, "state")})
	must(t, err)
	m := snapshot.NewManager(snapshot.ManagerOptions{FS: vfs.Default, Dir: filepath.Join(work, "staging"), Cluster: "golden", Group: "default", Source: store, LogStart: func() wal.LSN { return 0 }})
	s, err := m.Acquire(t.Context())
	must(t, err)
	text, err := s.Manifest().Encode()
	must(t, err)
	snap := filepath.Join(work, "snapshot")
	must(t, os.CopyFS(snap, os.DirFS(s.Dir())))
	_ = os.Remove(filepath.Join(snap, "LOCK"))
	must(t, os.WriteFile(filepath.Join(snap, snapshot.ManifestName), text, 0o600))
	ar, err := archive.Open(t.Context(), archive.Options{URL: "file://" + filepath.Join(work, "archive"), Cluster: "golden", Create: true})
	must(t, err)
	src := archive.BackupSource{FS: vfs.Default, Dir: s.Dir(), Node: "a", Position: s.Manifest().Position, Digest: want.Digest, Keys: want.Keys}
	for _, f := range s.Manifest().Files {
		src.Files = append(src.Files, archive.File{Name: f.Name, Size: f.Size, Hash: f.Hash})
	}
	b, err := ar.CreateBackup(t.Context(), src, nil)
	must(t, err)
	want.Backup = b.ID
	_, err = ar.PutFrames(t.Context(), frames)
	must(t, err)
	s.Release()
	must(t, m.Close())
	must(t, store.Close())
	for _, name := range []string{"node", "snapshot", "archive"} {
		must(t, os.CopyFS(filepath.Join(version, name), os.DirFS(filepath.Join(work, name))))
	}
	for _, leave := range []string{"node/LOCK", "node/events", "node/reserve", "node/groups/default/state/LOCK"} {
		must(t, os.RemoveAll(filepath.Join(version, leave)))
	}
	text, err = json.MarshalIndent(want, "", "  ")
	must(t, err)
	must(t, os.WriteFile(filepath.Join(version, "expected.json"), append(text, '\n'), 0o644))
}

// TestWriteCollections generates the golden directory for collections.
func TestWriteCollections(t *testing.T) {
	makes, _ := collectionCommands()
	writeNode(t, collections, makes)
}

// writeNode generates a data directory by running the given commands.
func writeNode(t *testing.T, dir string, makes []string) {
	t.Helper()
	testenv.OptIn(t, "REPLD_WRITE_GOLDEN", "write the golden data of a new format")
	home := filepath.Join(t.TempDir(), "node")
	run(t, home, func(ask func(string) string) {
		for _, line := range makes {
			if got := ask(line); strings.HasPrefix(got, "-") {
				t.Fatalf("%s: %s", line, got)
			}
		}
	})
	keepNode(t, dir, home)
}

// TestWriteLate generates the golden directory for frames that are dated too late.
func TestWriteLate(t *testing.T) {
	testenv.OptIn(t, "REPLD_WRITE_GOLDEN", "write the golden data of a new format")
	home := filepath.Join(t.TempDir(), "node")
	for _, skew := range []time.Duration{time.Hour, 0} {
		o := options(home)
		o.Skew = skew
		runWith(t, o, func(ask func(string) string) { ask("INCR starts") })
	}
	keepNode(t, late, home)
}

// keepNode copies the data directory home to dir.
func keepNode(t *testing.T, dir, home string) {
	must(t, os.CopyFS(dir, os.DirFS(home)))
	for _, leave := range []string{"LOCK", "events", "reserve", "groups/default/state/LOCK"} {
		must(t, os.RemoveAll(filepath.Join(dir, leave)))
	}
}
