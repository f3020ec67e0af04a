package wal

import (
	"bytes"
	"errors"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"repld/test/support/crashmem"
)

func mustTrim(t *testing.T, l *Log, lsn LSN) {
	t.Helper()
	if _, err := l.TruncateHead(lsn); err != nil {
		t.Fatal(err)
	}
}

// requireNoTrimmedFrames looks in all files for the frames that the log no longer has, and requires
// the others after a power failure.
func requireNoTrimmedFrames(t *testing.T, fs *crashmem.FS, start LSN, all []*Frame) {
	t.Helper()
	fs = fs.CrashClone(vfs.CrashCloneCfg{})
	names, err := fs.List("wal")
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range names {
		b := readRaw(t, fs, fs.PathJoin("wal", name))
		if i := slices.IndexFunc(all[:start], func(f *Frame) bool { return bytes.Contains(b, f.Bytes) }); i >= 0 {
			t.Errorf("%s has LSN %d, but the log begins after %d", name, i+1, start)
		}
	}
	l, _ := testOpen(t, testOptions(fs))
	sameFrames(t, readAll(t, l, start), all[start:])
}

// The cut falls at each offset of a recycled segment, and the trim may stop before it.
func TestCutLeavesNoTrimmedFrames(t *testing.T) {
	for more := range 40 {
		fs := crashmem.New()
		l, _ := testOpen(t, testOptions(blockFS{fs}))
		all := appendChain(t, l, 80, 900)
		mustTrim(t, l, l.End().LSN)
		all = append(all, appendChain(t, l, more, 900)...)
		for _, keep := range []LSN{1, 0, 0} { // the later cuts find an empty segment
			at, err := l.Cut()
			if err != nil || at != l.End() {
				t.Fatalf("cut at %v of %v: %v", at, l.End(), err)
			}
			mustTrim(t, l, at.LSN-keep)
			if err := l.EraseStaleFrames(); err != nil || (keep == 0 && l.Start() != at) {
				t.Fatalf("the log begins at %v: %v", l.Start(), err)
			}
			requireNoTrimmedFrames(t, fs, l.Start().LSN, all)
		}
		all = append(all, appendChain(t, l, 20, 900)...)
		requireNoTrimmedFrames(t, fs, l.Start().LSN, all)
	}
}

func TestCutWithoutSpaceKeepsTheLogWritable(t *testing.T) {
	full := &errorfs.Toggle{Injector: errorfs.InjectorFunc(func(op errorfs.Op) error {
		if strings.HasSuffix(op.Path, tmpSuffix) {
			return syscall.ENOSPC
		}
		return nil
	})}
	l, _ := testOpen(t, testOptions(errorfs.Wrap(vfs.NewMem(), full)))
	all := appendChain(t, l, 8, 900)
	full.On()
	if _, err := l.Cut(); !errors.Is(err, syscall.ENOSPC) {
		t.Fatalf("got %v", err)
	}
	full.Off()
	all = append(all, appendChain(t, l, 40, 900)...)
	sameFrames(t, readAll(t, l, 0), all)
}
