package restore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/internal/archive"
	"repld/internal/base/durable"
	"repld/internal/operate/admin"
	"repld/internal/restore/builder"
	"repld/internal/restore/copies"
	"repld/snapshot"
	"repld/test/support/faultfs"
	"repld/test/support/testlog"
	"repld/wal"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// eightRecords returns a log whose record n sets the key kn, at second 10n.
func eightRecords(t *testing.T) *testlog.Log {
	l := testlog.New(t, time.Unix(10, 0))
	for n := int64(2); n <= 8; n++ {
		l.Add(time.Unix(10*n, 0), testlog.Set(fmt.Sprint("k", n)))
	}
	return l
}

func copyOptions(ar *archive.Archive) builder.Options {
	return builder.Options{FS: vfs.NewMem(), Archive: ar, Of: "shop", Cluster: "x", Node: "r", Group: "default", Dir: "/r"}
}

// backUp backs up the state at an LSN.
func backUp(t *testing.T, ar *archive.Archive, lsn wal.LSN) archive.Backup {
	o := copyOptions(ar)
	o.ToLSN = lsn
	r, err := builder.Run(t.Context(), o)
	must(t, err)
	src := archive.BackupSource{FS: o.FS, Dir: "/r/groups/default/state", Position: r.Position, Written: r.Time}
	names, err := o.FS.List(src.Dir)
	must(t, err)
	for _, name := range names {
		info, err := o.FS.Stat(filepath.Join(src.Dir, name))
		must(t, err)
		src.Files = append(src.Files, archive.File{Name: name, Size: info.Size()})
	}
	b, err := ar.CreateBackup(t.Context(), src, nil)
	must(t, err)
	return b
}

// R26: a gap hides no point before it, and no restore passes over it.
func TestPointsBeforeAGap(t *testing.T) {
	l := eightRecords(t)
	ar := l.Archive(t.TempDir(), slices.Delete(l.Frames, 4, 6)...) // LSN 5 and 6
	backUp(t, ar, 2)
	for _, c := range []struct {
		to      admin.RestoreTarget
		want    wal.LSN
		refusal string
	}{
		{admin.RestoreTarget{ToTime: time.Unix(35, 0)}, 3, "<nil>"},
		{admin.RestoreTarget{ToTime: time.Unix(55, 0)}, 0, "use --to-lsn 4"},
		{admin.RestoreTarget{ToLSN: 4}, 4, "<nil>"},
		{admin.RestoreTarget{}, 0, "gap in the archived log"},
	} {
		o := copyOptions(ar)
		o.ToLSN, o.ToTime = c.to.ToLSN, c.to.ToTime
		r, err := builder.Run(t.Context(), o)
		if r.Position.LSN != c.want || !strings.Contains(fmt.Sprint(err), c.refusal) {
			t.Errorf("%+v: LSN %d, %v", c.to, r.Position.LSN, err)
		}
	}
	for before, want := range map[string]wal.LSN{"SET k[38]": 3, "SET k5": 0, "SET k8": 8} {
		m, err := FindMistake(t.Context(), ar, nil, admin.RestoreTarget{Before: before}, nil)
		said := fmt.Sprint(err)
		if want != 0 {
			said = fmt.Sprint(m.Unsearched)
		}
		if m.LSN != want || !strings.Contains(said, "LSN 5 to 6 are not searched") {
			t.Errorf("%s: %+v, %v", before, m, err)
		}
	}
	if r, _ := ar.Check(t.Context(), false, nil); r.From.LSN != 2 || r.To.LSN != 4 {
		t.Errorf("the check reports %+v", r)
	}
}

func TestSearchDoesNotPassDamageToItsFirstMatch(t *testing.T) {
	l, dir := eightRecords(t), t.TempDir()
	ar := l.Archive(dir, l.Frames...)
	chunks, err := filepath.Glob(filepath.Join(dir, "shop/default/log/*"))
	must(t, errors.Join(err, os.Truncate(chunks[4], 1)))
	for after, want := range map[wal.LSN]string{0: "first 2", 4: "use --after 5", 5: "first 6"} {
		m, err := FindMistake(t.Context(), ar, nil, admin.RestoreTarget{Before: "SET k*", After: after}, nil)
		if got := cmp.Or(err, fmt.Errorf("first %d", m.LSN)); !strings.Contains(got.Error(), want) {
			t.Errorf("after %d: %v", after, got)
		}
	}
}

// countingStore counts the downloads of state files, and calls onLog before one of the log.
type countingStore struct {
	archive.Store
	files atomic.Int32
	onLog func()
}

func (s *countingStore) Get(ctx context.Context, key string) (io.ReadCloser, error) {
	if strings.Contains(key, "/objects/") {
		s.files.Add(1)
	} else if strings.Contains(key, "/log/") {
		s.onLog()
	}
	return s.Store.Get(ctx, key)
}

// R35: a repeated restore downloads only the files that are missing or wrong.
func TestInterruptedRestoreReusesItsDownload(t *testing.T) {
	l, dir := eightRecords(t), t.TempDir()
	b := backUp(t, l.Archive(dir, l.Frames...), 4)
	table := b.Files[slices.IndexFunc(b.Files, func(f archive.File) bool { return strings.HasSuffix(f.Name, ".sst") })]
	inner, err := archive.OpenStore("file://" + dir)
	must(t, err)
	downloads := map[bool]int{}
	for _, damage := range []bool{false, true} {
		ctx, interrupt := context.WithCancel(t.Context())
		store := &countingStore{Store: inner, onLog: interrupt}
		ar, err := archive.Open(ctx, archive.Options{Store: store, Cluster: "shop"})
		must(t, err)
		o := copyOptions(ar)
		if _, err := builder.Run(ctx, o); !errors.Is(err, context.Canceled) {
			t.Fatal(err)
		}
		must(t, (&job{o: &Options{FS: o.FS}}).discard(o.Dir))
		if damage {
			must(t, durable.WriteFile(o.FS, "/r/restoring.new/groups/default/state/"+table.Name, make([]byte, table.Size)))
		}
		store.files.Store(0)
		if r, err := builder.Run(t.Context(), o); err != nil || r.Keys != 7 || r.Backup != b.ID {
			t.Errorf("damage %t: %+v, %v", damage, r, err)
		}
		downloads[damage] = int(store.files.Load())
	}
	if downloads[true] != downloads[false]+1 || downloads[false] >= len(b.Files) {
		t.Errorf("of %d files, it downloaded %v", len(b.Files), downloads)
	}
}

func TestRestoreChecksSpaceBeforeItDownloads(t *testing.T) {
	l, disk := eightRecords(t), faultfs.NewDisk()
	o := copyOptions(l.Archive(t.TempDir(), l.Frames...))
	o.FS = disk
	disk.SetCapacity(backUp(t, o.Archive, 4).TotalSize() - 1)
	if _, err := builder.Run(t.Context(), o); !errors.Is(err, snapshot.ErrNoSpace) || disk.Used() != 0 {
		t.Errorf("%v; it has left %d bytes", err, disk.Used())
	}
	disk.SetCapacity(1 << 30)
	_, err := builder.Run(t.Context(), o)
	must(t, err)
}

// With --epoch, the restore would end at the gap, and lack writes from before the target.
func TestTimeInAGapBetweenEpochsNamesTheLastLSN(t *testing.T) {
	l := eightRecords(t)
	later, err := wal.EncodeFrame(l.End(), wal.FrameOptions{Epoch: 2, Time: time.Unix(90, 0)}, []wal.Record{{Kind: wal.KindMark}})
	must(t, err)
	o := copyOptions(l.Archive(t.TempDir(), append(l.Frames[:4], later)...))
	for second, remedy := range map[int64]string{35: "use --epoch 1", 55: "use --to-lsn 4"} {
		o.ToTime = time.Unix(second, 0)
		if _, err := builder.Run(t.Context(), o); !strings.Contains(fmt.Sprint(err), remedy) {
			t.Errorf("second %d: %v", second, err)
		}
	}
	o.ToTime = time.Unix(35, 0)
	o.Epoch = 1
	if r, err := builder.Run(t.Context(), o); err != nil || r.Position.LSN != 3 {
		t.Errorf("%+v, %v", r, err)
	}
}

func TestInterruptedPlanCanBeRepeated(t *testing.T) {
	l := eightRecords(t)
	o := copyOptions(l.Archive(t.TempDir(), l.Frames...))
	o.InPlace = true
	o.Plan = filepath.Join(o.Dir, copies.PlanningName)
	for _, want := range []error{context.Canceled, nil} {
		o.BeforeInstall = func(builder.Result) error { return want }
		if _, err := builder.Run(t.Context(), o); !errors.Is(err, want) {
			t.Errorf("got %v, want %v", err, want)
		}
	}
}

// A manual backup outlives the log after it, which a restore to a time needs.
func TestManualBackupWithoutItsLogNamesTheLSNThatWorks(t *testing.T) {
	l, dir := eightRecords(t), t.TempDir()
	backUp(t, l.Archive(dir, l.Frames[:2]...), 2)
	must(t, os.RemoveAll(filepath.Join(dir, "shop/default/log")))
	o := copyOptions(l.Archive(dir, l.Frames[5:]...))
	o.ToTime = time.Unix(25, 0)
	if _, err := builder.Run(t.Context(), o); !strings.Contains(fmt.Sprint(err), "with --to-lsn 2)") {
		t.Fatalf("got %v", err)
	}
	o.ToTime, o.ToLSN = time.Time{}, 2
	if r, err := builder.Run(t.Context(), o); err != nil || r.Keys != 1 {
		t.Errorf("the remedy restores %d keys: %v", r.Keys, err)
	}
}
