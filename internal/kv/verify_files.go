package kv

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"syscall"

	"github.com/cockroachdb/pebble/v2/vfs"
	"golang.org/x/sync/errgroup"

	"repld/internal/kv/verify"
)

// parallelTables is the number of tables whose checksums are checked concurrently.
const parallelTables = 4

// VerifyFiles checks the files of a state that is not open, at about the speed of reading them: the
// MANIFEST, the size of each table, and the checksum of every block in the tables for which checked
// is nil or returns false. It decodes only the system rows, so the report has no Digest and no
// Expiring. If progress is not nil, it receives the bytes read and their total after each table.
//
// It returns ErrCorrupt, ErrInUse, ErrNotExist or the context's error.
func VerifyFiles(
	ctx context.Context, fs vfs.FS, dir string, checked func(file string) bool, progress func(done, total int64),
) (VerifyReport, error) {
	v := verifier{ctx: ctx, fs: fs, dir: dir, checked: checked, progress: progress}
	return v.verify(func() error {
		if err := v.checkFiles(1); err != nil || len(v.report.Problems) > 0 {
			return err
		}
		sys := v.checkSystemRows()
		v.report.Keys = sys.totalKeys()
		return nil
	})
}

// IsTable reports whether a file of a state holds rows.
func IsTable(name string) bool { return strings.HasSuffix(name, ".sst") }

// VerifyTable checks one table as [VerifyFiles] does, for a caller that is about to read it anyway.
func VerifyTable(ctx context.Context, fs vfs.FS, dir, name string) error {
	err := verify.Checksums(ctx, fs, fs.PathJoin(dir, name), readerOptions(fs, dir))
	if err == nil || ctx.Err() != nil {
		return ctx.Err()
	}
	return fmt.Errorf("%w: file %s: %w", ErrCorrupt, name, err)
}

// explainOpenError adds ErrCorrupt to an error for damage that Pebble does not mark as such.
func (v *verifier) explainOpenError(err error) error {
	switch {
	case errors.Is(err, ErrCorrupt), errors.Is(err, ErrInUse), errors.Is(err, ErrNotExist),
		errors.As(err, new(syscall.Errno)):
	case v.checkNonTableFiles() == nil && len(v.report.Problems) > 0:
		return fmt.Errorf("%w: %w", ErrCorrupt, err)
	}
	return err
}

// checkFiles checks the MANIFEST and the checksums of the tables. For the progress, it counts as
// the first of the given number of passes over them.
func (v *verifier) checkFiles(passes int64) error {
	if err := v.checkNonTableFiles(); err != nil {
		return err
	}
	tables, err := v.listTables()
	if err != nil {
		return err
	}
	tables = slices.DeleteFunc(tables, func(t tableFile) bool { return v.checked != nil && v.checked(t.name) })
	v.report.Tables = len(tables)
	for _, t := range tables {
		v.report.TableBytes += t.size
	}
	v.total = passes * v.report.TableBytes

	options := readerOptions(v.fs, v.dir)
	problems := make([]error, len(tables))
	var progressMu sync.Mutex
	var g errgroup.Group
	g.SetLimit(parallelTables)
	for i, t := range tables {
		g.Go(func() error {
			problems[i] = verify.Checksums(v.ctx, v.fs, v.fs.PathJoin(v.dir, t.name), options)
			progressMu.Lock()
			defer progressMu.Unlock()
			v.addProgress(t.size)
			return v.ctx.Err()
		})
	}
	if err := g.Wait(); err != nil {
		return err
	}
	for i, err := range problems {
		if err != nil {
			v.reportProblem("file %s: %v", tables[i].name, err)
		}
	}
	return nil
}
