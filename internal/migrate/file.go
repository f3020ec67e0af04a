package migrate

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"sync/atomic"
	"time"

	"repld/internal/base/slots"
	"repld/internal/kv"
	"repld/internal/redis/rdb"
	"repld/internal/redis/rdbconv"
)

// FileOptions configure the import of a file.
type FileOptions struct {
	Name     string
	Merge    bool // allow a non-empty state; the file's keys overwrite existing ones
	LeaveOut bool // skip unsupported keys instead of rejecting the file
}

// LoadResult holds the counts of a file import.
type LoadResult struct {
	Keys, Libraries  int64
	Expired, LeftOut int64
}

// Errors of Load.
var (
	ErrBusy       = errors.New("another import is in progress")
	ErrNotEmpty   = errors.New("the state is not empty")
	ErrResharding = errors.New("this group takes part in a reshard; see replctl reshard status")
)

// beginImport closes the group to clients and commits the mark of a new import. busy is held.
func (tm *activeTerm) beginImport(ctx context.Context, m migrationMark) error {
	if _, ok := tm.committedMark(); ok {
		return ErrBusy // an interrupted import must be removed first
	}
	tm.restrictClients(true, m)
	err := tm.commitRecord(ctx, func(t *kv.Txn) error {
		if _, ok, err := readMark(t); ok || err != nil {
			return cmp.Or(err, ErrBusy)
		}
		for db := range kv.Databases {
			t.SelectDB(db)
			if n, err := t.Len(); err != nil {
				return err
			} else if n > 0 && !m.Merge {
				return fmt.Errorf("%w: database %d has %d keys", ErrNotEmpty, db, n)
			}
		}
		return cmp.Or(m.prepareSharded(t), m.noteOwnLibraries(t), tm.beginOperation(t, m))
	})
	if err != nil {
		tm.cleanUpFailedImport(m)
	}
	return err
}

// undoTimeout limits the cleanup after a failed import. Run removes whatever remains.
const undoTimeout = 10 * time.Second

// LoadRDB imports an RDB file into the state.
func (i *Importer) LoadRDB(ctx context.Context, r io.Reader, req FileOptions) (done LoadResult, err error) {
	f, err := rdb.Open(r)
	if err != nil {
		return done, err
	}
	scope, err := i.groupScope()
	if err != nil {
		return done, err
	}
	tm, ctx, leave := i.enterTerm(ctx)
	defer leave()
	if !i.lockWithTimeout(ctx) {
		return done, ErrBusy
	}
	unlock := tm.unlockAtEnd() // a stalled upload must not keep the next term from undoing it
	defer unlock()
	m := i.withNewOperationID(migrationMark{File: req.Name, Merge: req.Merge})
	for !scope.owns(slots.Of(m.stagingKey())) {
		m = i.withNewOperationID(m)
	}
	if err := tm.beginImport(ctx, m); err != nil {
		return done, err
	}
	loader := i.o.Loader()
	l := fileLoader{recordPipeline: tm.newPipeline(ctx, m), loader: loader, scope: scope, req: req, now: loader.Now().UnixMilli(), file: f}
	err = f.EachOfDataset(l.addPart)
	if err == nil {
		err = l.flush()
	}
	if err = cmp.Or(err, l.wait()); err == nil {
		err = l.finish(dropMark)
	}
	if err != nil {
		tm.cleanUpFailedImport(m)
		return l.done, err
	}
	tm.restrictClients(false, m)
	return l.done, nil
}

// cleanUpFailedImport removes the data of a failed import. If that fails, Run retries.
func (tm *activeTerm) cleanUpFailedImport(m migrationMark) {
	ctx, cancel := context.WithTimeout(tm.termCtx, undoTimeout)
	defer cancel()
	_, marked, err := tm.latestMark(ctx)
	if err == nil && !marked {
		tm.restrictClients(false, m)
		return
	}
	if tm.undoImport(ctx, m) != nil {
		tm.wake()
	}
}

// fileLoader writes the parts of an RDB file as batched records.
type fileLoader struct {
	*recordPipeline
	loader *rdbconv.Loader
	file   *rdb.File
	scope  keyScope
	req    FileOptions
	now    int64
	done   LoadResult

	libraries []rdb.Part // written by the last record, because undo cannot restore replaced ones
	checked   int        // how many of them have passed a dry run

	batch       []rdb.Part
	from        int64         // file offset at which the batch starts
	weight      int           // of the batch
	skip        bool          // skip the remaining parts of the current key
	read        *atomic.Int64 // receives the file offset; may be nil
	unsupported bool          // the file contains a key that cannot be imported
}

// Limits on the part of a file that goes into one record.
const (
	batchParts = 500
	batchBytes = 256 << 10
	// A few bytes of the file may stand for a row, or for a long value that it has compressed.
	batchWeight   = 512 << 10
	elementWeight = 128
)

// weightOf estimates the memory that o takes in a record in flight.
func weightOf(o *rdb.Object) int {
	weight := len(o.Text)
	add := func(elements [][]byte) {
		for _, e := range elements {
			weight += elementWeight + len(e)
		}
	}
	add(o.Items)
	if o.Stream != nil {
		for _, e := range o.Stream.Entries {
			add(e.Fields)
		}
	}
	return weight
}

func (l *fileLoader) addPart(p *rdb.Part) error {
	if p.Library != nil {
		l.done.Libraries++
		l.libraries = append(l.libraries, *p)
		return nil
	}
	if err := l.checkLibraries(); err != nil {
		return err
	}
	if p.First {
		// In a live import l.now is 0, because the source controls expiry.
		l.skip = p.ExpireAt != 0 && p.ExpireAt <= l.now
		if l.skip {
			l.done.Expired++
		}
	}
	if l.skip {
		return nil
	}
	admitted, why := l.scope.admitPart(p)
	if disabled := rdbconv.DisabledReason(p, l.loader.Enabled); admitted && disabled != "" {
		admitted, why = false, errors.New(disabled)
	}
	if why != nil {
		if !l.req.LeaveOut || !p.First {
			l.unsupported = true
			return fmt.Errorf("key %.100q of database %d cannot be imported: %w", p.Key, p.DB, why)
		}
		l.done.LeftOut++
	}
	if !admitted {
		l.skip = true
		return nil
	}
	if p.Last {
		l.done.Keys++
	}
	long := p.Type == rdb.String && len(p.Text) >= kv.LargeStringBytes
	if long {
		if err := l.flush(); err != nil {
			return err
		}
		return l.writeLargeValue(*p)
	}
	if whole := p.First && p.Last; l.req.Merge && !whole {
		return l.stageCollectionPart(*p)
	}
	l.batch = append(l.batch, *p)
	l.weight += weightOf(p.Object)
	full := len(l.batch) >= batchParts || l.weight >= batchWeight
	if !p.Last || full || l.file.Position()-l.from >= batchBytes {
		return l.flush()
	}
	return nil
}

func (l *fileLoader) flush() error {
	l.from = l.file.Position()
	if l.read != nil {
		l.read.Store(l.from)
	}
	if len(l.batch) == 0 {
		return nil
	}
	err := l.write(func(t *kv.Txn) error { return l.load(t, l.batch) })
	clear(l.batch)
	l.batch = l.batch[:0]
	l.weight = 0
	return err
}

func (l *fileLoader) load(t *kv.Txn, parts []rdb.Part) error {
	for i := range parts {
		if err := l.loader.Load(t, &parts[i]); err != nil {
			return err
		}
	}
	return nil
}

// stageCollectionPart writes a part of a large collection under the staging key, and renames that
// key after the last part. Until then the real key keeps its old value.
func (l *fileLoader) stageCollectionPart(p rdb.Part) error {
	key := p.Key
	p.Key = l.op.stagingKey()
	l.batch = append(l.batch, p)
	if err := l.flush(); err != nil {
		return fmt.Errorf("merge stopped at key %.100q: %w", key, err)
	}
	if !p.Last {
		return nil
	}
	return l.write(func(t *kv.Txn) error { t.SelectDB(p.DB); return t.Rename(p.Key, key) })
}

// errDryRun discards the effects of a record.
var errDryRun = errors.New("dry run")

// checkLibraries reports a bad library before keys are loaded. It tries all of them in one record,
// as finish does, because a function may have moved from one to another.
func (l *fileLoader) checkLibraries() error {
	if l.checked == len(l.libraries) {
		return nil
	}
	err := l.commitRecord(l.ctx, func(t *kv.Txn) error { return cmp.Or(l.load(t, l.libraries), errDryRun) })
	if !errors.Is(err, errDryRun) {
		return err
	}
	l.checked = len(l.libraries)
	return nil
}

// finish commits the libraries together with complete, which marks the snapshot as loaded.
func (l *fileLoader) finish(complete func(*kv.Txn) error) error {
	return l.commitRecord(l.ctx, l.op.requireCurrent(func(t *kv.Txn) error {
		if err := l.load(t, l.libraries); err != nil {
			return err
		}
		return complete(t)
	}))
}

// writeLargeValue writes a large string as several records.
func (l *fileLoader) writeLargeValue(p rdb.Part) error {
	u := kv.NewUpload(p.Key, p.Text)
	defer u.End()
	for u.Remaining() > 0 {
		before := u.Remaining()
		if err := l.write(func(t *kv.Txn) error { t.SelectDB(p.DB); return t.UploadNextPart(u) }); err != nil {
			return err
		}
		if u.Remaining() == before {
			return errors.Join(errors.New("failed to write a large value"), l.wait())
		}
	}
	return l.write(func(t *kv.Txn) error { t.AttachUpload(u); return l.loader.Load(t, &p) })
}
