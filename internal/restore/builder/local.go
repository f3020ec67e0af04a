package builder

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/internal/archive"
	"repld/internal/kv"
	"repld/internal/restore/copies"
	"repld/snapshot"
	"repld/wal"
)

// buildFromLocal builds the state from a local one, and reports whether it has succeeded. The
// result is the same as from the backup b and path, because the hash chain links both to the same
// end.
func (r *restorer) buildFromLocal(ctx context.Context, b archive.Base, path []archive.ReplayStep) bool {
	for _, local := range r.Local {
		if r.isAfterTarget(archive.Backup{Position: local.Position}) {
			continue
		}
		short, written, err := r.Archive.Shortcut(ctx, b, path, local.Position, r.ToLSN, r.Epoch)
		if err != nil || r.isAfterTarget(archive.Backup{Written: written}) {
			continue
		}
		if err = r.linkBase(local, written); err == nil {
			err = r.rollForward(ctx, short, nil)
		}
		if err == nil || ctx.Err() != nil {
			return err == nil
		}
		r.warn(fmt.Errorf("%s was not used: %w", local.Name, err))
	}
	return false
}

func (r *restorer) linkBase(local copies.LocalState, written time.Time) error {
	if err := r.beginAt(local.Position, written); err != nil {
		return err
	}
	r.result.Local = local.Name
	r.Progress(fmt.Sprintf("%s at LSN %d", local.Name, local.Position.LSN), 0)
	return Link(r.fs(), local, r.stateDir())
}

// Link creates a state in dir that shares the tables of a local one. It does not check them.
func Link(files vfs.FS, local copies.LocalState, dir string) error {
	if err := snapshot.Fork(files, local.Dir, dir); err != nil {
		return err
	}
	at, err := kv.ReadPosition(files, dir)
	if err == nil && at != local.Position {
		return fmt.Errorf("%w: its files hold %s, not %s", kv.ErrCorrupt, at, local.Position)
	}
	return err
}

// CheckFiles verifies the checksums of the closed state in dir, except for the tables in checked,
// and returns its position.
func CheckFiles(
	ctx context.Context, files vfs.FS, dir string, checked map[string]bool,
	progress func(message string, percent float64),
) (wal.Position, error) {
	onShare := everySecond(progress, "checking the tables")
	isChecked := func(name string) bool { return checked[name] }
	report, err := kv.VerifyFiles(ctx, files, dir, isChecked, func(done, total int64) {
		onShare(float64(done) / float64(max(total, 1)))
	})
	return report.Position, err
}

// everySecond returns a function that reports a share from 0 to 1, at most once a second.
func everySecond(progress func(message string, percent float64), message string) func(float64) {
	reported := time.Now()
	return func(share float64) {
		if time.Since(reported) > time.Second {
			reported = time.Now()
			progress(message, 100*share)
		}
	}
}

// advanceMemory is the size of the cache and of each memtable in [Advance], which runs in a node.
const advanceMemory = 8 << 20

// Advance durably brings the closed state in dir to a position. It takes as many frames as it can
// from each log in turn. It calls onBatch with the part that is done, in percent.
func Advance(
	files vfs.FS, dir string, to wal.Position, logs []archive.Frames, onBatch func(float64) error,
) (err error) {
	state, err := kv.Open(kv.Options{
		FS: files, Dir: dir, CacheBytes: advanceMemory, MemTableBytes: advanceMemory,
		MemTables: restoreMemTables, StallLimit: RestoreStall,
	})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, state.Close()) }()
	from := state.Applied().LSN
	var stateErr, logErr error
	batches := wal.Batches{MaxBytes: RestoreBatch, MaxFrames: RestoreFrames}
	batches.Take = func(frames []*wal.Frame) error {
		if stateErr = state.Apply(frames); stateErr == nil {
			stateErr = onBatch(100 * float64(state.Applied().LSN-from) / float64(to.LSN-from))
		}
		return stateErr
	}
	for _, log := range logs {
		if state.Applied().LSN >= to.LSN {
			break
		}
		logErr = errors.Join(logErr, log(state.Applied(), func(f *wal.Frame) error {
			if f.Last() > to.LSN {
				return archive.ErrStop
			}
			return batches.Add(f)
		}))
		if stateErr != nil || batches.Flush() != nil {
			return stateErr
		}
	}
	if at := state.Applied(); at != to {
		return errors.Join(fmt.Errorf("the logs lead to %s instead of %s", at, to), logErr)
	}
	return state.Flush()
}
