package kv

import (
	"errors"
	"fmt"
	"maps"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/atomicfs"

	"repld/test/support/testenv"
	"repld/wal"
)

// A bit flip in Pebble's MANIFEST may lose files, but the state always matches its applied
// position. Replaying the log then restores the rest or reports a gap (N3, D10).
// Faults: D10 (bits of the MANIFEST flipped)
func TestManifestFlip(t *testing.T) {
	testenv.Long(t)
	base := vfs.NewMem()
	s := openTest(t, Options{FS: base})
	c := &frameBuilder{t: t}
	history := map[wal.Position]map[string]modelValue{{}: {}}
	for i := range 8 {
		write(t, s, c, func(x *Txn) error {
			mustSet(t, x, fmt.Sprint("key", i%3), fmt.Sprint(i), 0)
			return nil
		})
		v := s.View(t0)
		history[c.end] = content(t, v)
		_ = v.Close()
		if err := s.Flush(); err != nil {
			t.Fatal(err)
		}
	}
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	names, err := base.List("state")
	if err != nil {
		t.Fatal(err)
	}
	refused, opened := 0, 0
	for _, n := range names {
		if !strings.HasPrefix(n, "MANIFEST") {
			continue
		}
		info, err := base.Stat("state/" + n)
		if err != nil {
			t.Fatal(err)
		}
		for at := int64(0); at < info.Size(); at += max(1, info.Size()/300) {
			fs := vfs.NewMem()
			if _, err := vfs.Clone(base, fs, "state", "state"); err != nil {
				t.Fatal(err)
			}
			flip(t, fs, "state/"+n, at)
			s, err := Open(Options{FS: fs, Dir: "state"})
			if err != nil {
				refused++
				if !errors.Is(err, ErrCorrupt) {
					t.Errorf("%s flipped at %d: the error is not ErrCorrupt: %v", n, at, err)
				}
				continue
			}
			v := s.View(t0)
			if want, ok := history[s.Applied()]; !ok || !maps.Equal(content(t, v), want) {
				t.Errorf("%s flipped at %d: state at %s is %v, want %v", n, at, s.Applied(), content(t, v), want)
			}
			opened++
			_ = v.Close()
			_ = s.Close()
		}
	}
	// Pebble takes most damage for a torn write, and opens an earlier state.
	if opened == 0 || refused == 0 {
		t.Errorf("%d flips were refused and %d opened, want both", refused, opened)
	}
	if s := openTest(t, Options{FS: base}); s.Applied() != c.end {
		t.Errorf("without a flip, the state opens at %s, want %s", s.Applied(), c.end)
	}
}

// Faults: D10 (the second record of a new MANIFEST is damaged)
func TestManifestWithoutSequenceNumber(t *testing.T) {
	fs := vfs.NewMem()
	s := openTest(t, Options{FS: fs})
	write(t, s, &frameBuilder{t: t}, setKeys(10, 10))
	if err := errors.Join(s.Flush(), s.Close()); err != nil {
		t.Fatal(err)
	}
	if err := openTest(t, Options{FS: fs}).Close(); err != nil {
		t.Fatal(err)
	}
	name, err := atomicfs.ReadMarker(fs, "state", "manifest")
	if err != nil {
		t.Fatal(err)
	}
	info, err := fs.Stat("state/" + name)
	if err != nil {
		t.Fatal(err)
	}
	flip(t, fs, "state/"+name, info.Size()-1)
	for range 2 { // the first attempt writes another MANIFEST
		if _, err := Open(Options{FS: fs, Dir: "state"}); !errors.Is(err, ErrCorrupt) {
			t.Fatalf("got %v", err)
		}
	}
}
