package importfile

import (
	"context"
	"io"
)

// watch returns a reader of r that reports its progress, and fails once ctx has ended.
func (d *Dataset) watch(ctx context.Context, r io.Reader, size int64, verb string) io.Reader {
	return &progressReader{ctx: ctx, from: r, size: size, report: d.o.Progress(verb)}
}

type progressReader struct {
	ctx        context.Context
	from       io.Reader
	done, size int64
	report     func(done, total int64)
}

// Read implements io.Reader.
func (r *progressReader) Read(b []byte) (int, error) {
	if err := context.Cause(r.ctx); err != nil {
		return 0, err
	}
	n, err := r.from.Read(b)
	r.done += int64(n)
	r.report(r.done, r.size)
	return n, err
}

type progressWriter struct {
	to     io.Writer
	done   int64
	report func(done, total int64)
}

// Write implements io.Writer.
func (w *progressWriter) Write(b []byte) (int, error) {
	n, err := w.to.Write(b)
	w.done += int64(n)
	w.report(w.done, 0)
	return n, err
}
