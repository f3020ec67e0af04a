package recovery

import (
	"context"
	"errors"
	"fmt"
	"time"

	"repld/internal/archive"
	"repld/internal/kv"
	"repld/snapshot"
	"repld/wal"
)

// Base is the state with which [Build] begins.
type Base struct {
	Position wal.Position
	Written  time.Time // of its last record; zero if unknown
	// Fill replaces the contents of Options.Dir with its files.
	Fill func(context.Context, Options) error
}

// Empty returns the state before the first record.
func Empty() Base {
	return Base{Fill: func(_ context.Context, o Options) error { return o.FS.RemoveAll(o.Dir) }}
}

// Checkpoint returns the closed state in dir. Its tables are shared, and are not checked.
func Checkpoint(dir string, at wal.Position, written time.Time) Base {
	return Base{at, written, func(_ context.Context, o Options) error {
		if err := o.FS.RemoveAll(o.Dir); err != nil {
			return err
		}
		return snapshot.Fork(o.FS, dir, o.Dir)
	}}
}

// Backup returns the state of a backup.
func Backup(ar *archive.Archive, b archive.Backup) Base {
	return Base{b.Position, b.RecoveryTime(), func(ctx context.Context, o Options) error {
		total, report := b.TotalSize(), o.Progress.Throttled()
		if o.Progress != nil {
			o.Progress(fmt.Sprintf("backup %s of %s at LSN %d: %d files, %d bytes",
				b.ID, b.Created.Format(time.RFC3339), b.Position.LSN, len(b.Files), total), 0)
		}
		return Download(ctx, o, ar, b, func(have int64) {
			report("downloading the backup", Share(have, total))
		})
	}}
}

// Download makes o.Dir a durable copy of a backup, and tells onBytes how much of it is there. It
// resumes an earlier attempt. It deletes o.Dir if the rest does not fit on the disk.
func Download(
	ctx context.Context, o Options, ar *archive.Archive, b archive.Backup, onBytes func(have int64),
) error {
	var nextCheck int64
	err := ar.FetchBackup(ctx, b, o.FS, o.Dir, func(have int64) error {
		onBytes(have)
		if have < nextCheck {
			return nil
		}
		nextCheck = have + BatchBytes // others write to the disk too
		needed := b.TotalSize() - have + o.Margin
		o.Margin = 0
		return o.CheckSpace(needed)
	})
	if errors.Is(err, snapshot.ErrNoSpace) {
		return errors.Join(err, o.FS.RemoveAll(o.Dir))
	}
	return err
}

// CheckSpace returns [snapshot.ErrNoSpace] unless o.Leave stays free after some more bytes.
func (o Options) CheckSpace(bytes int64) error {
	err := snapshot.CheckSpace(o.FS, o.FS.PathDir(o.Dir), bytes+o.Leave)
	if !errors.Is(err, snapshot.ErrNoSpace) {
		return nil // a file system that reports no usage fails when it is full
	}
	return err
}

// CheckFiles verifies the checksums of the closed state in o.Dir, except for the files that were
// downloaded, and returns its position.
func (o Options) CheckFiles(ctx context.Context, downloaded []archive.File) (wal.Position, error) {
	checked := map[string]bool{}
	for _, f := range downloaded {
		checked[f.Name] = true
	}
	report := o.Progress.Throttled()
	result, err := kv.VerifyFiles(ctx, o.FS, o.Dir, func(name string) bool { return checked[name] },
		func(done, total int64) { report("checking the tables", Share(done, total)) })
	return result.Position, err
}
