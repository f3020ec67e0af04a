package wal

import (
	"errors"
	"os"
	"sync"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// observedFS reports the removal of a file, and each open that finds none.
type observedFS struct {
	vfs.FS
	onRemove, onMissing func(name string)
}

func (fs *observedFS) Remove(name string) error {
	defer fs.onRemove(name)
	return fs.FS.Remove(name)
}

func (fs *observedFS) Open(name string, opts ...vfs.OpenOption) (vfs.File, error) {
	f, err := fs.FS.Open(name, opts...)
	if errors.Is(err, os.ErrNotExist) {
		fs.onMissing(name)
	}
	return f, err
}

// A snapshot resets the log, which removes its files before it forgets them. That is no damage.
func TestScrubDuringResetFindsNoDamage(t *testing.T) {
	_, o, _, segments := intactLog(t)
	fs := &observedFS{FS: o.FS, onRemove: func(string) {}, onMissing: func(string) {}}
	o.FS = fs
	l, _ := testOpen(t, o)
	seq := segments[0].Seq
	path := fs.PathJoin(o.Dir, segmentName(seq))
	missed := make(chan struct{})
	fs.onMissing = func(name string) {
		if name == path {
			close(missed)
		}
	}
	var scrubbed sync.WaitGroup
	var hole *Hole
	scrubErr := errors.New("the segment was not removed")
	fs.onRemove = func(name string) {
		if name == path {
			scrubbed.Go(func() { hole, scrubErr = l.Scrub(t.Context(), seq, unpaced) })
			<-missed
		}
	}
	if err := l.Reset(Position{Epoch: 9, LSN: l.End().LSN + 100}, SaveOptions{}); err != nil {
		t.Fatal(err)
	}
	scrubbed.Wait()
	if hole != nil || scrubErr != nil {
		t.Errorf("got %v, %v", hole, scrubErr)
	}
}
