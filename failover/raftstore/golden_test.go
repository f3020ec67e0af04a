package raftstore

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"errors"
	"flag"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/failover"
)

var writeGolden = flag.Bool("write", false, "make the golden journals that are missing; only for a version that adds some")

// golden holds the journals that version 1.0 wrote for sampleChanges. The expected content is
// stored as JSON beside each directory.
const golden = "../../test/golden/1.0/raft"

func journalIn(t *testing.T, dir string) *journal {
	t.Helper()
	o := Options{FS: vfs.Default, Dir: dir, Node: "a", Voters: []string{"a"}, MaxJournal: 2000}
	o.EnsureDefaults()
	j, err := openJournal(o)
	if err != nil {
		t.Fatal(err)
	}
	return j
}

// text returns a journal's state without its random id.
func text(t *testing.T, j *journal) (s string) {
	t.Helper()
	j.view(func(st *state) {
		b, err := json.Marshal(st)
		if err != nil {
			t.Fatal(err)
		}
		s = string(b)
	})
	return s
}

// TestGoldenJournals checks that the journals of each version open with the expected content.
func TestGoldenJournals(t *testing.T) {
	onBranch := append(sampleChanges(), journalChange{State: &state{ID: "b0b0", Branch: []string{"b0b0"}, Snapshot: &snapshot{Data: []byte("token")}}}, sampleChanges()[0])
	for version, lived := range map[string][]journalChange{"1.0": sampleChanges(), "1.1": onBranch} {
		t.Run(version, func(t *testing.T) { testGolden(t, "../../test/golden/"+version+"/raft", lived) })
	}
}

func testGolden(t *testing.T, golden string, changes []journalChange) {
	if _, err := os.Stat(golden); *writeGolden && err != nil {
		if err := os.MkdirAll(golden, 0o755); err != nil {
			t.Fatal(err)
		}
		j := journalIn(t, golden)
		for _, c := range changes {
			if err := j.commit(c); err != nil {
				t.Fatal(err)
			}
		}
		if err := j.close(); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(golden+".json", []byte(text(t, j)+"\n"), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	dir := t.TempDir()
	if err := os.CopyFS(dir, os.DirFS(golden)); err != nil {
		t.Fatal(err)
	}
	j := journalIn(t, dir)
	defer j.close()
	want, err := os.ReadFile(golden + ".json")
	if err != nil {
		t.Fatal(err)
	}
	if got := text(t, j) + "\n"; got != string(want) {
		t.Fatalf("the journals hold\n%s, want\n%s", got, want)
	}
}

// A journal of a newer version is rejected with its file name. It is neither truncated nor repaired
// from the other file.
func TestNewerJournalIsRefused(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	if err := os.CopyFS(dir, os.DirFS(golden)); err != nil {
		t.Fatal(err)
	}
	files, err := filepath.Glob(filepath.Join(dir, "*.journal"))
	if err != nil || len(files) == 0 {
		t.Fatal(files, err)
	}
	kept := map[string][]byte{}
	for _, path := range files {
		b, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		b[3] = newestVersion + 1
		n := binary.LittleEndian.Uint32(b[4:])
		binary.LittleEndian.PutUint64(b[16:], recordHash(0, b[:recordHeader+int(n)]))
		if err := os.WriteFile(path, b, 0o600); err != nil {
			t.Fatal(err)
		}
		kept[path] = b
	}
	o := Options{FS: vfs.Default, Dir: dir, Node: "a", Voters: []string{"a"}}
	o.EnsureDefaults()
	j, err := openJournal(o)
	if err == nil {
		_ = j.close()
	}
	if !errors.Is(err, failover.ErrVersion) || !strings.Contains(err.Error(), "RPJ3") {
		t.Fatalf("a newer journal: %v", err)
	}
	for path, want := range kept {
		if got, err := os.ReadFile(path); err != nil || !bytes.Equal(got, want) {
			t.Errorf("%s was changed: %v", path, err)
		}
	}
}
