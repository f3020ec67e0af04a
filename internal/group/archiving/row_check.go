package archiving

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/internal/archive"
	"repld/internal/kv"
	"repld/snapshot"
)

// Decoding all rows finds what checksums cannot, and yields the digest. It is the only part of a
// backup whose cost does not follow what has changed, so it may come after the manifest. Until it
// has succeeded, the backup can be restored, but nothing expires because of it.

const (
	// defaultDeferAbove is the default of [ArchiveOptions.DeferAbove].
	defaultDeferAbove = 64 << 20
	// maxDeferredChecks limits the checkpoints that are kept for a check. Further backups check
	// their rows first.
	maxDeferredChecks = 2
	// maxCheckYield is how long a deferred check gives way to clients. Its checkpoint takes more
	// space the longer it is kept.
	maxCheckYield = 10 * time.Minute
)

// checkpoint has its own links to the files of a snapshot. Pebble locks a directory that it reads,
// and a snapshot that is held for a check would retain log and could keep a seeding waiting.
type checkpoint struct {
	snapshot.Manifest
	dir    string
	allNew bool // the archive has none of its tables
}

// linkCheckpoint puts the links beside the snapshot, where those that a crash leaves are removed.
func (a *Archiver) linkCheckpoint(dir string, m snapshot.Manifest) (checkpoint, error) {
	fs := a.o.FS
	c := checkpoint{Manifest: m, dir: fmt.Sprintf("%s-backup-%d", dir, a.checkpoints.Add(1))}
	err := fs.MkdirAll(c.dir, 0o700)
	for _, f := range m.Files {
		if err == nil {
			err = vfs.LinkOrCopy(fs, fs.PathJoin(dir, f.Name), fs.PathJoin(c.dir, f.Name))
		}
	}
	if err != nil {
		a.removeCheckpoint(c)
	}
	return c, err
}

func (a *Archiver) removeCheckpoint(c checkpoint) {
	if err := a.o.FS.RemoveAll(c.dir); err != nil {
		a.o.Logger.Warn("cannot remove the checkpoint of a backup", "error", err)
	}
}

// checkRows decodes all rows. An inconsistent key causes only a warning, because it must not
// prevent a backup of the others.
func (a *Archiver) checkRows(ctx context.Context, c checkpoint, o kv.RowOptions, warn func(string)) (kv.VerifyReport, error) {
	o.FileOrder = c.allNew
	rep, err := kv.VerifyRows(ctx, a.o.FS, c.dir, o)
	if errors.Is(err, kv.ErrInconsistent) {
		warn("the backup contains inconsistent keys; run replctl verify: " + rep.Problems[0])
		err = nil
	}
	if err == nil {
		a.setBackupAlarm(&a.alarm.rows, "")
	}
	return rep, err
}

// deferredCheck is a backup whose rows have yet to be checked.
type deferredCheck struct {
	checkpoint checkpoint
	archive    *archive.Archive
	backup     archive.Backup
}

// reserveCheck reports whether another check may be deferred. If so, the caller must queue one, or
// decrement a.deferred.
func (a *Archiver) reserveCheck() bool {
	if a.deferred.Add(1) > maxDeferredChecks {
		a.deferred.Add(-1)
		return false
	}
	return true
}

// runDeferredChecks checks one backup after another until ctx is done. The rest stay unchecked.
func (a *Archiver) runDeferredChecks(ctx context.Context) {
	for ctx.Err() == nil || len(a.checks) > 0 {
		select {
		case <-ctx.Done():
		case d := <-a.checks:
			if err := a.runDeferredCheck(ctx, d); err != nil && ctx.Err() == nil {
				a.alarmOfCheck(d.backup, err.Error())
			}
			a.removeCheckpoint(d.checkpoint)
			a.deferred.Add(-1)
		}
	}
}

func (a *Archiver) runDeferredCheck(ctx context.Context, d deferredCheck) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	began := time.Now()
	busy := func() bool {
		return a.deferred.Load() == 1 && time.Since(began) < maxCheckYield && !a.o.Store.DiskFull() && a.o.Busy()
	}
	rep, err := a.checkRows(ctx, d.checkpoint, kv.RowOptions{Busy: busy}, func(problem string) {
		a.o.Logger.Warn("problem with a backup", "id", d.backup.ID, "error", problem)
	})
	if _, statErr := a.o.FS.Stat(d.checkpoint.dir); err != nil && errors.Is(statErr, os.ErrNotExist) {
		a.o.Logger.Info("a backup stays unchecked, because the state was replaced", "id", d.backup.ID)
		return nil
	}
	if err != nil && ctx.Err() == nil && len(rep.Problems) > 0 {
		// The backup shares the problem only if the files are still as they were uploaded.
		if snapshot.Check(a.o.FS, d.checkpoint.dir, d.checkpoint.Manifest) == nil {
			err = errors.Join(err, d.archive.RecordRowCheck(ctx, d.backup, archive.RowCheck{Problem: rep.Problems[0]}))
		}
	}
	if err != nil {
		return err
	}
	if err := d.archive.RecordRowCheck(ctx, d.backup, archive.RowCheck{Digest: rep.Digest.Hash}); err != nil {
		return err
	}
	a.setBackupAlarm(&a.alarm.check, "")
	a.o.Logger.Info("backup checked", "id", d.backup.ID, "digest", rep.Digest.Hash, "duration", time.Since(began))
	return nil
}

func (a *Archiver) alarmOfCheck(b archive.Backup, problem string) {
	a.setBackupAlarm(&a.alarm.check, fmt.Sprintf("the check of backup %s failed: %s; "+
		"run replctl verify, and then replctl backup create %s --digest", b.ID, problem, b.Node))
}
