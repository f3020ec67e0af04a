package kv

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/sstable"
	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/atomicfs"

	"repld/internal/kv/layout"
	"repld/internal/kv/verify"
	"repld/wal"
)

// VerifyReport is the result of VerifyDir.
type VerifyReport struct {
	Position   wal.Position `json:"position"`
	Digest     Digest       `json:"digest"`
	Keys       int64        `json:"keys"`     // number of keys found
	Expiring   int64        `json:"expiring"` // keys with a TTL
	Tables     int          `json:"tables"`   // files whose blocks were all checked
	TableBytes int64        `json:"table_bytes"`
	// Skipped files that are not part of the state.
	Ignored []string `json:"ignored,omitempty"`
	// Up to maxProblems file problems, then each Inconsistency.
	Problems []string `json:"problems,omitempty"`
}

// Inconsistency is a key whose rows contradict each other, or rows that belong to no key.
type Inconsistency = verify.Inconsistency

// maxProblems limits the size of the report for a badly damaged state.
const maxProblems = 20

// VerifyDir checks a state that is not open, without modifying it. It verifies the checksum of
// every block, decodes every row, and compares the key counts and expiry indexes with the keys. If
// progress is not nil, it receives the bytes done and the total from time to time.
//
// If there are Problems, VerifyDir returns ErrCorrupt and a report that may be partial. If the only
// problems are inconsistent keys, it returns ErrInconsistent and a complete report. It may also
// return ErrInUse, ErrNotExist or the context's error.
func VerifyDir(ctx context.Context, fs vfs.FS, dir string, progress func(done, total int64)) (VerifyReport, error) {
	v := verifier{ctx: ctx, fs: fs, dir: dir, progress: progress}
	return v.verify(func() error {
		if err := v.checkFiles(2); err != nil {
			return err
		}
		files := v.done
		defer func() { v.addProgress(v.total - v.done) }()
		return v.checkRows(RowOptions{FileOrder: true, Progress: func(share float64) {
			v.addProgress(files + int64(share*float64(files)) - v.done)
		}})
	})
}

// RowOptions configure [VerifyRows]. All are optional.
type RowOptions struct {
	// FileOrder also checks the order of the rows' versions across files, which takes another pass.
	FileOrder bool
	Busy      func() bool         // see [Snapshot.ThrottleWhile]
	Progress  func(share float64) // an estimate, from 0 to 1
}

// VerifyRows makes the checks of [VerifyDir] that [VerifyFiles] leaves out, with the same errors.
func VerifyRows(ctx context.Context, fs vfs.FS, dir string, o RowOptions) (VerifyReport, error) {
	v := verifier{ctx: ctx, fs: fs, dir: dir}
	return v.verify(func() error { return v.checkRows(o) })
}

// verify opens the state, runs the checks and turns their findings into an error.
func (v *verifier) verify(checks func() error) (VerifyReport, error) {
	db, closeDB, err := openReadOnly(cancelableFS{v.fs, v.ctx}, v.dir)
	if err != nil {
		return VerifyReport{}, fmt.Errorf("verify: %w", cmp.Or(v.ctx.Err(), v.explainOpenError(err)))
	}
	v.db = db
	err = checks()
	err = cmp.Or(v.ctx.Err(), err) // a canceled read is no damage
	if err == nil && len(v.report.Problems) > 0 {
		err = fmt.Errorf("%w: %s", ErrCorrupt, v.report.Problems[0])
	}
	for _, i := range v.inconsistent {
		v.report.Problems = append(v.report.Problems, i.String())
	}
	if err == nil && len(v.inconsistent) > 0 {
		err = fmt.Errorf("%w: %s", ErrInconsistent, v.inconsistent[0])
	}
	if err = errors.Join(err, closeDB()); err != nil {
		return v.report, fmt.Errorf("verify state %s: %w", v.dir, err)
	}
	return v.report, nil
}

type verifier struct {
	ctx         context.Context
	fs          vfs.FS
	dir         string
	db          *pebble.DB
	checked     func(file string) bool // may be nil
	progress    func(done, total int64)
	report      VerifyReport
	done, total int64

	inconsistent []Inconsistency
}

func (v *verifier) reportProblem(format string, args ...any) {
	if len(v.report.Problems) < maxProblems {
		v.report.Problems = append(v.report.Problems, fmt.Sprintf(format, args...))
	}
}

func (v *verifier) addProgress(n int64) {
	v.done += n
	if v.progress != nil {
		v.progress(v.done, v.total)
	}
}

type tableFile struct {
	name string
	size int64
}

// listTables lists the backing files of the current version without duplicates. Virtual tables can
// share a file.
func (v *verifier) listTables() ([]tableFile, error) {
	levels, err := v.db.SSTables()
	if err != nil {
		return nil, readError("list files", err)
	}
	seen := map[string]bool{}
	var list []tableFile
	for _, level := range levels {
		for _, t := range level {
			name := fmt.Sprintf("%06d.sst", uint64(t.BackingSSTNum))
			if seen[name] {
				continue
			}
			seen[name] = true
			var size int64
			if info, err := v.fs.Stat(v.fs.PathJoin(v.dir, name)); err == nil {
				size = info.Size()
			}
			list = append(list, tableFile{name, size})
		}
	}
	return list, nil
}

// readerOptions returns the options for reading the state's tables.
func readerOptions(fs vfs.FS, dir string) sstable.ReaderOptions {
	o := Options{FS: fs, Dir: dir}
	o.EnsureDefaults()
	p := pebbleOptions(o, newHealth(o))
	p.EnsureDefaults()
	return p.MakeReaderOptions()
}

// checkNonTableFiles checks the files other than tables.
func (v *verifier) checkNonTableFiles() error {
	names, err := v.fs.List(v.dir)
	if err != nil {
		return fmt.Errorf("list %s: %w", v.dir, err)
	}
	for _, n := range names {
		if verify.IsAuxiliaryFile(n) && n != "LOCK" {
			v.report.Ignored = append(v.report.Ignored, n)
		}
	}
	slices.Sort(v.report.Ignored)
	name, err := atomicfs.ReadMarker(v.fs, v.dir, "manifest")
	if err != nil {
		return fmt.Errorf("find the MANIFEST of %s: %w", v.dir, err)
	}
	if err := verify.Manifest(v.fs, v.fs.PathJoin(v.dir, name)); err != nil {
		v.reportProblem("file %s: %v", name, err)
	}
	return nil
}

func (v *verifier) checkTable(name string) error {
	return verify.Table(v.ctx, v.fs, v.fs.PathJoin(v.dir, name), readerOptions(v.fs, v.dir))
}

// checkSystemRows reads the system rows and reports the position.
func (v *verifier) checkSystemRows() systemState {
	sys, err := readSystemState(v.db)
	if err != nil {
		v.reportProblem("system rows: %v", err)
	}
	v.report.Position = sys.pos
	return sys
}

// checkRows reads and checks every row through the normal read path.
func (v *verifier) checkRows(o RowOptions) error {
	sys := v.checkSystemRows()
	keys, err := newKeyChecker(v.db)
	if err != nil {
		v.reportProblem("%v", err)
	}
	indexes, d := verify.IndexChecker{Report: v.reportProblem}, newDigester(v.ctx, 0, o.Busy)
	err = walkRows(v.db, withRowProgress(v.db, o.Progress, func(key, value []byte) error {
		indexes.Add(key, value)
		return cmp.Or(keys.Add(key, value), d.add(key, value))
	}))
	if err == nil && o.FileOrder {
		if err := v.db.CheckLevels(nil); err != nil {
			v.reportProblem("order of the files: %v", err)
		}
	}
	v.report.Keys, v.report.Expiring = indexes.Keys, indexes.Expiring
	if ctxErr := v.ctx.Err(); ctxErr != nil {
		return ctxErr
	}
	if err != nil {
		v.reportProblem("%v", err)
		return nil // the checks below would only report the same damage
	}
	v.report.Digest = d.sum(sys.pos)
	indexes.End(sys.keys)
	v.inconsistent = keys.End()
	return nil
}

// keyChecker is a [verify.KeyChecker] or noKeyCheck.
type keyChecker interface {
	Add(row, value []byte) error
	End() []Inconsistency
}

// noKeyCheck is the checker of a partial copy, in which keys may lack rows that a later page
// brings.
type noKeyCheck struct{}

func (noKeyCheck) Add(_, _ []byte) error { return nil }
func (noKeyCheck) End() []Inconsistency  { return nil }

// newKeyChecker returns a checker for a state that does not change. It is usable even with an
// error.
func newKeyChecker(r pebble.Reader) (keyChecker, error) {
	rows := fixedRows{r}
	if partial, err := HasPartialCopy(rows); partial || err != nil {
		return noKeyCheck{}, err
	}
	sys, sysErr := readSystemState(r)
	state := verify.State{Rows: rows, Keys: sys.keys, Mapping: sys.mapping}
	size, sizeErr := readSizeStatus(rows.Get)
	if size.Limit.IsSet() {
		state.Bytes = &size.ByteCount
	}
	c, err := verify.NewKeyChecker(state)
	return c, cmp.Or(sysErr, sizeErr, err)
}

// fixedRows implements [verify.Rows].
type fixedRows struct{ r pebble.Reader }

func (f fixedRows) Get(row []byte) ([]byte, bool, error) { return pebbleRow(f.r, row, nil) }

func (f fixedRows) Walk(class layout.RowClass, fn func(row, value []byte) error) error {
	return f.walkRange(classRange(class), fn)
}

// walkRange calls fn for each row of a range. The arguments are valid only during the call.
func (f fixedRows) walkRange(r rowRange, fn func(row, value []byte) error) error {
	if bytes.Compare(r.from, r.to) >= 0 {
		return nil
	}
	return walkBounded(f.r, &pebble.IterOptions{LowerBound: r.from, UpperBound: r.to}, fn)
}

// cancelableFS reads no table once its context has ended. That is the only way to interrupt
// [pebble.DB.CheckLevels].
type cancelableFS struct {
	vfs.FS
	ctx context.Context
}

// Open implements [vfs.FS].
func (c cancelableFS) Open(name string, options ...vfs.OpenOption) (vfs.File, error) {
	f, err := c.FS.Open(name, options...)
	if err != nil {
		return nil, err
	}
	return cancelableFile{f, c.ctx}, nil
}

type cancelableFile struct {
	vfs.File
	ctx context.Context
}

// ReadAt implements [io.ReaderAt].
func (c cancelableFile) ReadAt(b []byte, offset int64) (int, error) {
	if err := c.ctx.Err(); err != nil {
		return 0, err
	}
	return c.File.ReadAt(b, offset)
}
