package builder

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"repld/internal/archive"
	"repld/internal/kv"
	"repld/internal/recovery"
	"repld/wal"
)

// pathFrom returns the log that leads from a backup to the target.
func (r *restorer) pathFrom(ctx context.Context, b archive.Base) ([]archive.ReplayStep, error) {
	path, err := r.Archive.VerifiedReplayPath(ctx, b.Chunks, b.Position, r.ToLSN, r.Epoch)
	if errors.Is(err, archive.ErrGap) && !errors.Is(err, archive.ErrHistory) && !r.ToTime.IsZero() {
		path, err = r.pathBeforeGap(ctx, b)
	}
	if errors.Is(err, archive.ErrGap) && r.Backup != "" {
		return nil, fmt.Errorf("%w; to restore the backup without later writes, use --to-lsn %d", err, b.Position.LSN)
	}
	if err != nil {
		return nil, err
	}
	return path, r.checkEnd(b, path)
}

// pathBeforeGap returns the log up to the first gap after a backup, if it passes the target time.
func (r *restorer) pathBeforeGap(ctx context.Context, b archive.Base) ([]archive.ReplayStep, error) {
	end := r.Archive.EndBeforeGap(ctx, b.Chunks, b.Position, r.Epoch)
	written, err := r.Archive.TimeOf(ctx, b.Chunks, end)
	if err == nil && !written.After(r.ToTime) {
		return nil, fmt.Errorf("%w: the records before it end at %s, before the target; to restore those, "+
			"use --to-lsn %d", archive.ErrGap, written.UTC().Format(time.RFC3339Nano), end.LSN)
	}
	path, pathErr := r.Archive.VerifiedReplayPath(ctx, b.Chunks, b.Position, b.Position.LSN+1, r.Epoch)
	return path, cmp.Or(pathErr, err)
}

// buildFromLocal builds the state from a local one, and reports whether it has succeeded. The
// result is the same as from the backup b and path, because the hash chain links both to the same
// end.
func (r *restorer) buildFromLocal(ctx context.Context, b archive.Base, path []archive.ReplayStep) bool {
	for _, local := range r.Local {
		if r.isAfterTarget(archive.Backup{Position: local.Position}) {
			continue
		}
		short, written, err := r.Archive.Shortcut(ctx, b, path, local.Position, r.Epoch)
		if err != nil || r.isAfterTarget(archive.Backup{Written: written}) {
			continue
		}
		r.result.Backup = ""
		r.Progress(fmt.Sprintf("%s at LSN %d", local.Name, local.Position.LSN), 0)
		err = r.build(ctx, recovery.Checkpoint(local.Dir, local.Position, written), short, nil)
		if err == nil || ctx.Err() != nil {
			r.result.Local = local.Name
			return err == nil
		}
		r.warn(fmt.Errorf("%s was not used: %w", local.Name, err))
	}
	return false
}

func (r *restorer) buildFromBackup(ctx context.Context, b archive.Base, path []archive.ReplayStep) error {
	if r.Planned != "" && ctx.Err() == nil {
		if err := r.fs().RemoveAll(r.Planned); err != nil {
			return err
		}
	}
	if r.result.Backup = ""; b.IsEmpty() {
		return r.build(ctx, recovery.Empty(), path, nil)
	}
	r.result.Backup = b.ID
	base := recovery.Backup(r.Archive, b.Backup)
	download := base.Fill
	base.Fill = func(ctx context.Context, o recovery.Options) error {
		if err := download(ctx, o); err != nil {
			return err
		}
		return r.checkRows(ctx, b)
	}
	return r.build(ctx, base, path, b.Files)
}

// build leaves a closed state at the target, and checks its files, except for the downloaded ones.
func (r *restorer) build(
	ctx context.Context, base recovery.Base, path []archive.ReplayStep, downloaded []archive.File,
) (err error) {
	o := r.stateOptions()
	r.withoutBackup = downloaded == nil || r.result.Local != ""
	o.LogEnd = archive.PathEnd(path, base.Position)
	target := recovery.Target{LSN: r.ToLSN, Time: r.ToTime}
	if r.state, err = recovery.Build(ctx, o, base, r.Archive.Frames(ctx, path), target); err != nil {
		return err
	}
	if err = r.state.Close(); err == nil && r.Plan == "" {
		_, err = o.CheckFiles(ctx, downloaded)
	}
	if err != nil {
		return err
	}
	end, out := r.state.Point, &r.result
	out.From = base.Position
	out.RecoveryPoint = end.Time
	if out.Replayed = uint64(end.LSN - base.Position.LSN); out.Replayed > 0 {
		out.Time = end.Time
	}
	if seconds := r.state.ReplayTime.Seconds(); seconds > 0 {
		out.Rate = float64(out.Replayed) / seconds
	}
	if !r.ToTime.IsZero() && !end.Reached {
		out.Ends = end.Time
	}
	return nil
}

// checkRows makes up for a check that the node of a fetched backup has not completed. Without a
// digest, it leaves that to the first backup of the restored group.
func (r *restorer) checkRows(ctx context.Context, b archive.Base) error {
	if !b.Unchecked {
		return nil
	}
	if r.NoDigest || r.Backup != "" {
		r.warn(fmt.Errorf("the rows of backup %s have not been checked; "+
			"replctl backup create --digest checks the restored ones", b.ID))
		return nil
	}
	report := r.Progress.Throttled()
	progress := func(share float64) { report("checking the rows", share) }
	_, err := kv.VerifyRows(ctx, r.fs(), r.stateOptions().Dir, kv.RowOptions{Progress: progress})
	switch {
	case errors.Is(err, kv.ErrInconsistent): // as in a backup, one key does not cost the others
		r.warn(err)
		return nil
	case errors.Is(err, kv.ErrCorrupt):
		return fmt.Errorf("%w: its rows are wrong: %w", archive.ErrDamaged, err)
	}
	return err
}

// checkEnd refuses a path that ends before the target, or before a damaged backup that it stands in
// for. A backup can be ahead of the archived log.
func (r *restorer) checkEnd(b archive.Base, path []archive.ReplayStep) error {
	end := b.Position
	if len(path) > 0 {
		end = path[len(path)-1].End
		end.LSN = archive.PathEnd(path, b.Position)
	}
	missed := wal.LSN(0)
	if r.Backup == "" && r.ToLSN == 0 && r.Epoch == 0 && r.ToTime.IsZero() && b.Unreadable > end.LSN {
		missed = b.Unreadable
	}
	for _, newer := range b.Damaged {
		if newer.Position.Ahead(end) {
			missed = max(missed, newer.Position.LSN)
		}
	}
	if missed != 0 {
		proceed := "--backup " + b.ID
		if b.IsEmpty() {
			proceed = fmt.Sprint("--to-lsn ", end.LSN)
		}
		return fmt.Errorf("%w: the backup at LSN %d cannot be read, and the rest of the archive ends before it, at LSN %d; "+
			"to restore that much, use %s", ErrEndsEarly, missed, end.LSN, proceed)
	}
	if end.LSN < r.ToLSN {
		return fmt.Errorf("%w: the archive ends at LSN %d, before LSN %d", ErrNotArchived, end.LSN, r.ToLSN)
	}
	return nil
}
