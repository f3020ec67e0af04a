package archiving

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"repld/internal/archive"
	"repld/internal/operate/admin"
)

// AlarmBackup is raised while scheduled backups or their expiry fail, or the last check of the
// rows has failed.
const AlarmBackup = "backup"

// setBackupAlarm sets or clears a field of a.alarm, and updates [AlarmBackup].
func (a *Archiver) setBackupAlarm(cause *string, text string) {
	a.alarm.Lock()
	defer a.alarm.Unlock()
	if *cause == text {
		return
	}
	*cause = text
	if text = cmp.Or(a.alarm.schedule, a.alarm.check, a.alarm.rows); text != "" {
		a.o.Alarms.Raise(AlarmBackup, text)
	} else {
		a.o.Alarms.Clear(AlarmBackup)
	}
}

// ScheduleFails reports whether the last scheduled backup or expiry of this node has failed.
func (a *Archiver) ScheduleFails() bool {
	a.alarm.Lock()
	defer a.alarm.Unlock()
	return a.alarm.schedule != ""
}

// backupRetryInterval is the longest delay after a failed attempt.
const backupRetryInterval = 10 * time.Minute

// RunSchedule takes and expires backups while this node archives the log, until ctx is done. The
// next backup is due BackupEvery after the newest one in the archive, so restarts and failovers
// neither delay nor repeat it. A gap in the archived log is closed at once, also without a
// schedule, and a new generation gets its first backup. Heavy writes bring a backup forward; see
// [isDueEarly]. On every node, RunSchedule also runs the deferred checks of its backups.
func (a *Archiver) RunSchedule(ctx context.Context) error {
	o := a.o.Archive
	if !o.Enabled() {
		<-ctx.Done()
		return nil
	}
	var checker sync.WaitGroup
	defer checker.Wait()
	checker.Go(func() { a.runDeferredChecks(ctx) })
	every := cmp.Or(o.BackupEvery, backupRetryInterval)
	overdue := startOverdueTimer(2*max(every, time.Hour), func(limit time.Duration) {
		a.setBackupAlarm(&a.alarm.schedule, fmt.Sprintf("no backup has made progress for %s: the store hangs or is too slow", limit))
	})
	defer overdue.stop()
	failed := false
	for wait := min(o.Interval, every); ; overdue.reset() {
		if a.awaitBackup(ctx, min(wait, every), !failed); ctx.Err() != nil {
			return nil
		}
		var err error
		switch s := a.Status(); {
		case o.BackupEvery == 0 && (!s.Archives || (s.Gap == 0 && !a.firstBackupDue.Load())):
			wait = every
		case !s.Archives || s.Archived.LSN == 0:
			wait = o.Interval
		default:
			wait, err = a.maintainBackups(ctx, s.Gap != 0, overdue)
		}
		failed = err != nil && !errors.Is(err, archive.ErrRetained)
		if errors.Is(err, archive.ErrRetained) {
			// An early retry would read the newest backup back again, and be refused again.
			a.setBackupAlarm(&a.alarm.schedule, fmt.Sprintf("backups are taken, but %v; "+
				"make archive.retain longer than the store's lock, allow deletion, "+
				"or remove archive.retain", err))
			continue
		}
		if err != nil && ctx.Err() == nil {
			wait = backupRetryInterval
			a.setBackupAlarm(&a.alarm.schedule, fmt.Sprintf("%v; run replctl backup check", err))
			continue
		}
		a.setBackupAlarm(&a.alarm.schedule, "")
	}
}

// maintainBackups takes a backup if one is due or there is a gap, and expires old ones. It returns
// the time until the next one is due.
func (a *Archiver) maintainBackups(ctx context.Context, gap bool, overdue *overdueTimer) (time.Duration, error) {
	ar, all, err := a.listOwnBackups(ctx)
	if err != nil {
		return 0, fmt.Errorf("the scheduled backup failed: %w", err)
	}
	o, now := a.o.Archive, time.Now()
	due, policy := nextBackup(all, o.BackupEvery, now), retention(all, o.BackupEvery, o.Retain, now)
	policy.Progress = func(archive.Progress) { overdue.reset() }
	var req admin.BackupRequest
	switch {
	case gap:
		req.Note = archive.NoteAfterGap
		// Nothing can be restored until it ends. After a rejection, that would repeat for ever.
		req.NoDigest = !slices.ContainsFunc(all, archive.Backup.IsRejected)
	case !due.After(now) && a.firstBackupDue.Load():
		req = admin.BackupRequest{Note: archive.NoteRestored, NoDigest: true}
	case !due.After(now):
		req.Note = archive.NoteScheduled
	case a.needsEarlyBackup(ctx):
		req.Note = archive.NoteEarly
	}
	if req.Note != "" {
		if _, err := a.Backup(ctx, req, func(admin.Event) { overdue.reset() }); err != nil {
			return 0, fmt.Errorf("the scheduled backup failed: %w", err)
		}
		due = time.Now().Add(cmp.Or(o.BackupEvery, backupRetryInterval))
		policy.Keep++
	}
	// Expiry reads a whole backup, so early ones do not make it more frequent.
	expiredLately := req.Note == archive.NoteEarly && time.Since(a.expiredAt) < o.BackupEvery
	if o.Retain > 0 && o.BackupEvery > 0 && !expiredLately {
		a.expiredAt = now
		expired, err := ar.Expire(ctx, policy)
		if errors.Is(err, archive.ErrRetained) {
			return time.Until(due), err
		}
		if err != nil {
			return 0, fmt.Errorf("backups beyond archive.retain were not deleted: %w", err)
		}
		if len(expired.Backups) > 0 {
			a.o.Logger.Info("backups expired", "ids", expired.Backups, "bytes", expired.Bytes)
		}
		if len(expired.Damaged) > 0 {
			return 0, fmt.Errorf("the manifest %s is damaged", expired.Damaged[0])
		}
	}
	return time.Until(due), nil
}

// listOwnBackups fails for the archive of another history, from which nothing may expire (R23).
func (a *Archiver) listOwnBackups(ctx context.Context) (*archive.Archive, []archive.Backup, error) {
	ar, err := a.ensureOpen(ctx)
	if err != nil {
		return nil, nil, err
	}
	l, err := a.listAndCheckOwner(ctx, ar)
	if err == nil {
		err = a.checkBranch(l)
	}
	return ar, l.backups, err
}

// uncheckedGrace is how long an unchecked backup postpones the schedule. A stop of its node may
// have ended the check.
const uncheckedGrace = time.Hour

// nextBackup returns when a backup is due.
func nextBackup(all []archive.Backup, every time.Duration, now time.Time) (due time.Time) {
	if last, found := lastBackup(all, every, now); found {
		due = last.Created.Add(min(every, uncheckedGrace))
	}
	if last, found := lastBackup(proven(all), every, now); found && last.Created.Add(every).After(due) {
		due = last.Created.Add(every)
	}
	return due
}

func proven(all []archive.Backup) []archive.Backup {
	return slices.DeleteFunc(slices.Clone(all), func(b archive.Backup) bool { return !b.IsProven() })
}

// lastBackup returns the backup from which the schedule counts. It ignores those that a wrong clock
// has dated far in the future, which would suspend the schedule (R19).
func lastBackup(all []archive.Backup, every time.Duration, now time.Time) (last archive.Backup, found bool) {
	for _, b := range all {
		if b.Created.After(last.Created) && b.Created.Sub(now) < every && !b.IsRejected() {
			last, found = b, true
		}
	}
	return last, found
}

// retention returns the policy under which each point of the last period can be restored. It keeps
// the backups of that period and the one before them, or, until there is one, the whole log.
func retention(all []archive.Backup, every, period time.Duration, now time.Time) archive.RetentionPolicy {
	all = proven(all)
	since, covered := oldestNeeded(all, every, period, now)
	p := archive.RetentionPolicy{Keep: 1, Age: period, Since: since, FromStart: !covered, KeepManual: true}
	p.Salvage = period
	for _, b := range all {
		if now.Sub(b.Created) < period {
			p.Keep++
		}
	}
	return p
}

// oldestNeeded returns when the last backup before the period was created, and whether there is
// one. A gap between backups counts as one interval at most, so a clock that jumps ahead does not
// expire them all (R19).
func oldestNeeded(all []archive.Backup, every, period time.Duration, now time.Time) (_ time.Time, found bool) {
	newestFirst := func(x, y archive.Backup) int { return y.Created.Compare(x.Created) }
	oldest := now
	for _, b := range slices.SortedFunc(slices.Values(all), newestFirst) {
		if period > 0 && b.Created.Before(oldest) {
			period -= min(oldest.Sub(b.Created), every)
			oldest = b.Created
		}
	}
	return oldest, period <= 0
}
