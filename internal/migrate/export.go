package migrate

import (
	"context"
	"errors"
	"fmt"
	"io"

	"repld/internal/operate/admin"
	"repld/internal/redis/backend"
	"repld/internal/redis/rdb"
	"repld/internal/redis/rdbconv"
)

// Export pins v, and writes it as an RDB file unless ctx ends.
func Export(
	ctx context.Context, v backend.View, req admin.ExportRequest, file io.Writer,
) (out admin.ExportResult, err error) {
	if err := v.Pin(); err != nil {
		return out, err
	}
	version := rdb.Redis7
	switch {
	case req.FunctionsOnly:
	case req.OldestVersion:
		if version, err = rdbconv.OldestVersion(ctx, v); err != nil {
			return out, err
		}
	case req.FieldTTLs:
		version = rdb.Redis74
	}
	f := version.NewWriter(UntilDone(ctx, file))
	if req.OldestVersion { // the file stands for one that Redis has saved
		f.Compress()
	}
	if req.FunctionsOnly {
		err = rdbconv.SaveLibraries(v, f)
	} else {
		out.Keys, err = rdbconv.SaveWithProgress(v, f, req.Progress)
	}
	if errors.Is(err, rdbconv.ErrFieldTTL) {
		err = fmt.Errorf("%w: add --for 7.4 or, for Valkey, remove the TTLs with HPERSIST", err)
	}
	if err == nil {
		out.Bytes, err = f.End()
	}
	return out, err
}

// UntilDone returns a writer that fails once ctx has ended.
func UntilDone(ctx context.Context, w io.Writer) io.Writer { return cancelableWriter{ctx, w} }

type cancelableWriter struct {
	ctx context.Context
	to  io.Writer
}

// Write implements io.Writer.
func (w cancelableWriter) Write(b []byte) (int, error) {
	if err := context.Cause(w.ctx); err != nil {
		return 0, err
	}
	return w.to.Write(b)
}
