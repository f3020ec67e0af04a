package kv

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"strings"

	"github.com/cespare/xxhash/v2"
	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/sstable"
	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/internal/kv/layout"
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

// maxProblems limits the size of the report for a badly damaged state.
const maxProblems = 20

// VerifyDir checks a state that is not open, without modifying it. It verifies the checksum of
// every block, decodes every row, and compares the key counts and expiry indexes with the keys. If
// progress is not nil, it receives the bytes done and the total after each file, and once more
// after the rows.
//
// If there are Problems, VerifyDir returns ErrCorrupt and a report that may be partial. If the only
// problems are inconsistent keys, it returns ErrInconsistent and a complete report. It may also
// return ErrInUse, ErrNotExist or the context's error.
func VerifyDir(ctx context.Context, fs vfs.FS, dir string, progress func(done, total int64)) (VerifyReport, error) {
	return verifyDir(ctx, fs, dir, nil, progress)
}

// VerifyIncremental is like VerifyDir for a state of which an older copy was verified. It reads all
// rows, but skips the block checks of files for which checked returns true. This is much faster if
// few files are new.
func VerifyIncremental(ctx context.Context, fs vfs.FS, dir string, checked func(file string) bool) (VerifyReport, error) {
	return verifyDir(ctx, fs, dir, checked, nil)
}

func verifyDir(ctx context.Context, fs vfs.FS, dir string, checked func(file string) bool, progress func(done, total int64)) (VerifyReport, error) {
	db, closeDB, err := openReadOnly(fs, dir)
	if err != nil {
		return VerifyReport{}, fmt.Errorf("verify: %w", err)
	}
	v := verifier{ctx: ctx, fs: fs, dir: dir, db: db, checked: checked, progress: progress}
	err = v.run()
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
		return v.report, fmt.Errorf("verify state %s: %w", dir, err)
	}
	return v.report, nil
}

type verifier struct {
	ctx      context.Context
	fs       vfs.FS
	dir      string
	db       *pebble.DB
	checked  func(file string) bool // may be nil
	progress func(done, total int64)
	report   VerifyReport
	keys     [layout.Keyspaces]int64
	done     int64
	total    int64
	keysSum  uint64 // sum of expiryHash over the keys
	indexSum uint64 // sum of expiryHash over the expiry index
	indexed  int64
	ids      int64  // number of stored results
	idRows   int64  // number of rows in the result expiry index
	idSum    uint64 // sum of expiryHash over the results
	idIndex  uint64 // sum of expiryHash over the result expiry index

	inconsistent []Inconsistency
	fields       fieldTTLChecker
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

func (v *verifier) run() error {
	if err := v.checkNonTableFiles(); err != nil {
		return err
	}
	tables, err := v.listTables()
	if err != nil {
		return err
	}
	known := 0
	for _, t := range tables {
		if err := v.ctx.Err(); err != nil {
			return err
		}
		if v.checked != nil && v.checked(t.name) {
			known++
			v.addProgress(t.size)
			continue
		}
		if err := v.checkTable(t.name); err != nil {
			v.reportProblem("file %s: %v", t.name, err)
		}
		v.report.Tables++
		v.report.TableBytes += t.size
		v.addProgress(t.size)
	}
	if known == 0 { // CheckLevels reads every file again
		if err := v.db.CheckLevels(nil); err != nil {
			v.reportProblem("order of the files: %v", err)
		}
	}
	return v.checkRows()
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
			v.total += 2 * size
		}
	}
	return list, nil
}

// checkTable verifies every block of a file, including blocks that no read would touch.
func (v *verifier) checkTable(name string) error {
	f, err := v.fs.Open(v.fs.PathJoin(v.dir, name), vfs.SequentialReadsOption)
	if err != nil {
		return err
	}
	readable, err := sstable.NewSimpleReadable(f)
	if err != nil {
		return errors.Join(err, f.Close())
	}
	r, err := sstable.NewReader(v.ctx, readable, readerOptions(v.fs, v.dir))
	if err != nil {
		return errors.Join(err, readable.Close())
	}
	return errors.Join(r.ValidateBlockChecksums(), r.Close())
}

// readerOptions returns the options for reading the state's tables.
func readerOptions(fs vfs.FS, dir string) sstable.ReaderOptions {
	o := Options{FS: fs, Dir: dir}
	o.EnsureDefaults()
	p := pebbleOptions(o, newHealth(o))
	p.EnsureDefaults()
	return p.MakeReaderOptions()
}

// checkRows reads and checks every row through the normal read path.
func (v *verifier) checkRows() error {
	sys, err := readSystemState(v.db)
	if err != nil {
		v.reportProblem("system rows: %v", err)
	}
	v.report.Position = sys.pos
	checker, err := newRowChecker(v.db)
	if err != nil {
		v.reportProblem("%v", err)
	}
	d := newDigester(v.ctx, 0, nil)
	err = walkRows(v.db, func(key, value []byte) error {
		v.checkRow(key, value)
		return cmp.Or(checker.add(key, value), d.add(key, value))
	})
	if ctxErr := v.ctx.Err(); ctxErr != nil {
		return ctxErr
	}
	v.addProgress(v.total - v.done)
	if err != nil {
		v.reportProblem("%v", err)
		return nil // the checks below would only report the same damage
	}
	v.report.Digest = d.sum(sys.pos)
	for s, n := range v.keys {
		if sys.keys[s] != n {
			v.reportProblem("number of keys: row %q says %d, counted %d", layout.CountRowOf(layout.KeyspaceID(s)), sys.keys[s], n)
		}
	}
	if v.indexed != v.report.Expiring || v.indexSum != v.keysSum {
		v.reportProblem("expiry index does not match the keys: %d index rows, %d keys with a TTL", v.indexed, v.report.Expiring)
	}
	v.inconsistent = checker.end()
	if problem := v.fields.problem(); problem != "" {
		v.reportProblem("%s", problem)
	}
	if v.ids != v.idRows || v.idSum != v.idIndex {
		v.reportProblem("expiry index of idempotent writes does not match their results: %d index rows, %d results", v.idRows, v.ids)
	}
	return nil
}

func (v *verifier) checkRow(key, value []byte) {
	switch layout.RowClass(key[0]) {
	case layout.RowSystem:
		if s := string(key); s != layout.PositionRow && s != layout.MappingRow && s != layout.NextIDRow && (!strings.HasPrefix(s, layout.CountRow) || len(s) > len(layout.CountRow)+1) {
			v.reportProblem("unknown system row %q", key)
		}
	case layout.RowKey, layout.RowOtherKey:
		if err := (layout.Operation{Kind: layout.KindSet, Key: key, Value: value}).CheckV2(); err != nil {
			v.reportProblem("row %q: %v", key, err)
			return
		}
		e, _ := layout.DecodeMeta(value) // validated above
		s, _ := layout.SplitKeyRow(key)
		v.keys[s]++
		v.report.Keys++
		if e.ExpireAt != 0 {
			v.report.Expiring++
			v.keysSum += expiryHash(e.ExpireAt, key)
		}
		v.fields.addMeta(key, e)
	case layout.RowExpiry, layout.RowOtherExpiry:
		if err := (layout.Operation{Kind: layout.KindSet, Key: key, Value: value}).CheckV2(); err != nil {
			v.reportProblem("row %q: %v", key, err)
			return
		}
		at, name := layout.SplitExpiryRow(key)
		v.indexed++
		v.indexSum += expiryHash(at, layout.MetaRowForExpiry(layout.RowClass(key[0]), name))
	case layout.RowResult, layout.RowResultExpiry:
		v.checkResultRow(key, value)
	case layout.RowCollection, layout.RowGarbage, layout.RowScript, layout.RowFieldExpiry:
		op := layout.Operation{Kind: layout.KindSet, Key: key, Value: value}
		if err := op.CheckV2(); err != nil {
			v.reportProblem("row %q: %v", key, err)
		} else if layout.RowClass(key[0]) == layout.RowFieldExpiry {
			v.fields.addIndexRow(key)
		}
	default:
		v.reportProblem("row %q of unknown class", key)
	}
}

// expiryHash hashes an (expiry, key) pair. Sums of these hashes compare two sets of pairs
// regardless of their order.
func expiryHash(expireAt int64, key []byte) uint64 {
	d := xxhash.New()
	var b [8]byte
	binary.BigEndian.PutUint64(b[:], uint64(expireAt))
	_, _ = d.Write(b[:])
	_, _ = d.Write(key)
	return d.Sum64()
}
