package archive

import (
	"cmp"
	"context"
	"io"
	"slices"
	"sync"
	"sync/atomic"

	"golang.org/x/sync/errgroup"
)

// forEachFile calls fn for several files at a time, until one fails. fn returns the bytes that it
// has transferred. The largest files come first, so that none is left to run alone at the end.
func forEachFile(
	ctx context.Context, files []File, progress func(Progress), fn func(context.Context, *File) (int64, error),
) error {
	ordered := make([]*File, len(files))
	for i := range files {
		ordered[i] = &files[i]
	}
	slices.SortStableFunc(ordered, func(x, y *File) int { return cmp.Compare(y.Size, x.Size) })
	var sent atomic.Int64
	report := newProgressReporter(len(files), Backup{Files: files}.TotalSize(), &sent, progress)
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(maxParallelTransfers)
	for _, f := range ordered {
		g.Go(func() error {
			if err := ctx.Err(); err != nil {
				return err
			}
			n, err := fn(ctx, f)
			if err == nil {
				sent.Add(n)
				report(f.Size)
			}
			return err
		})
	}
	return g.Wait()
}

// copyBuffer is large enough to make system calls rare, and fits into the processor's cache.
type copyBuffer [256 << 10]byte

var copyBuffers = sync.Pool{New: func() any { return new(copyBuffer) }}

// copyContent is like [io.Copy], but ends with ctx.
func copyContent(ctx context.Context, w io.Writer, r io.Reader) (int64, error) {
	buf := copyBuffers.Get().(*copyBuffer)
	defer copyBuffers.Put(buf)
	return io.CopyBuffer(w, ctxReader{ctx, r}, buf[:])
}

// writeBackBytes is how much a [writeBackFile] leaves to the final sync.
const writeBackBytes = 4 << 20

// writeBackFile writes a new file, and keeps the disk busy meanwhile. One large sync at the end
// would leave the processor idle, and delay the syncs of a log on that disk.
type writeBackFile struct {
	file interface {
		io.Writer
		Fd() uintptr
	}
	written, started int64
	onWrite          func(bytes int64) error // may be nil
}

// Write implements [io.Writer].
func (w *writeBackFile) Write(b []byte) (int, error) {
	n, err := w.file.Write(b)
	if w.written += int64(n); w.written-w.started >= writeBackBytes {
		startWriteBack(w.file.Fd(), w.started, w.written-w.started)
		w.started = w.written
	}
	if w.onWrite != nil {
		err = cmp.Or(err, w.onWrite(int64(n)))
	}
	return n, err
}
