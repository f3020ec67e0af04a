package archiving

import (
	"context"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/internal/group/store"
	"repld/internal/operate/settings"
	"repld/wal"
)

// allCommitted is a log that is committed to its end.
type allCommitted struct{ *wal.Log }

func (l allCommitted) LSN() wal.LSN            { return l.End().LSN }
func (allCommitted) AdvanceFromActive(wal.LSN) {}

// Frames written before the clock was set back are still archived after the interval. The log is
// retained until the archive's position is known.
func TestArchiveClockWentBack(t *testing.T) {
	t.Parallel()
	log, _, err := wal.Open(wal.Options{FS: vfs.NewMem(), Dir: "wal", Identity: wal.Identity{Cluster: "shop", Group: "default"}})
	if err != nil {
		t.Fatal(err)
	}
	defer log.Close()
	w, err := log.NewWriter(wal.WriterOptions{Epoch: 1, Now: func() time.Time { return time.Now().Add(time.Hour) }})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := w.Append(wal.KindMark, []byte("m")); err != nil {
		t.Fatal(err)
	}
	if err := w.Close(); err != nil {
		t.Fatal(err)
	}
	a := NewArchiver(Options{
		Archive: ArchiveOptions{Archive: settings.Archive{URL: "file:///x", Role: "any", Interval: 10 * time.Millisecond}},
		Store:   &store.Store{Log: log}, Committed: allCommitted{log},
	})
	if lsn, ok := a.FirstNeededLSN(); !ok || lsn != 1 {
		t.Errorf("the archive wants the log from LSN %d, %t", lsn, ok)
	}
	r, err := log.NewReader(0)
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
	defer cancel()
	var next *wal.Frame
	if frames, err := a.collectFrames(ctx, r, &next, func() bool { return false }); err != nil || len(frames) != 1 {
		t.Errorf("%d frames: %v", len(frames), err)
	}
}
