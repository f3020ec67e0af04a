package archiving

import (
	"context"
	"time"

	"repld/internal/archive"
)

const (
	// maxBackupsPerInterval bounds the early backups within archive.backup_every (R36).
	maxBackupsPerInterval = 24
	// minEarlyLogBytes is the amount of log that is never worth a backup.
	minEarlyLogBytes = 256 << 20
)

// isDueEarly reports whether the log after the last backup outweighs that backup, so that a restore
// would spend most of its time on replay. Its inputs come from the archive, so every node gets the
// same answer, also after a restart.
func isDueEarly(last archive.Backup, logBytes int64, every time.Duration, now time.Time) bool {
	return now.Sub(last.Created) >= every/maxBackupsPerInterval && logBytes > max(last.TotalSize(), minEarlyLogBytes)
}

// needsEarlyBackup applies [isDueEarly] to the archive. An error counts as no: the log archiver and
// the regular backup report a store that fails.
func (a *Archiver) needsEarlyBackup(ctx context.Context) bool {
	every, now := a.o.Archive.BackupEvery, time.Now()
	ar, err := a.ensureOpen(ctx)
	if err != nil || every == 0 {
		return false
	}
	newest, err := ar.NewestBackups(ctx)
	last, found := lastBackup(newest, every, now)
	if err != nil || !found {
		return false
	}
	logBytes, err := ar.LogBytesAfter(ctx, last.Position)
	return err == nil && isDueEarly(last, logBytes, every, now)
}

// awaitBackup returns after wait, when the schedule is woken, or when ctx is done. With watchLog,
// it also returns when an early backup is due.
func (a *Archiver) awaitBackup(ctx context.Context, wait time.Duration, watchLog bool) {
	var poll <-chan time.Time
	if every := a.o.Archive.BackupEvery; watchLog && every > 0 {
		poll = time.Tick(max(every/maxBackupsPerInterval/4, a.o.Archive.Interval))
	}
	for due := time.After(wait); ; {
		select {
		case <-poll:
			if !a.shouldArchive() || !a.needsEarlyBackup(ctx) {
				continue
			}
		case <-due:
		case <-a.backupDue:
		case <-ctx.Done():
		}
		return
	}
}
