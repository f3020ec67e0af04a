package archiving

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"time"

	"repld/failover"
	"repld/internal/archive"
	"repld/internal/operate/admin"
	"repld/internal/operate/events"
	"repld/wal"
)

// A node that stops being the one that archives, by a change of roles or a shutdown, first uploads
// what was committed until then (R26). Its successor may have been seeded with a later state, and
// then has no log of those records.

// shouldArchive reports whether this node's role makes it archive the log.
func (a *Archiver) shouldArchive() bool {
	switch a.o.Archive.Role {
	case "active":
		return a.o.Host.Active()
	case "standby":
		return !a.o.Host.Active()
	}
	return true
}

// duty reports whether this node archives the log now. If not, owed is the last LSN that it has yet
// to upload, or 0.
func (a *Archiver) duty() (current bool, owed wal.LSN) {
	current, committed := a.shouldArchive(), a.o.Committed.LSN()
	a.mu.Lock()
	defer a.mu.Unlock()
	current = current && !a.mu.stopping
	if a.mu.onDuty && !current {
		a.mu.owed = committed
	}
	a.mu.onDuty, a.mu.owed = current, min(a.mu.owed, committed)
	if current || a.mu.known && a.mu.at.LSN >= a.mu.owed {
		a.mu.owed = 0
	}
	return current, a.mu.owed
}

// hasWork reports whether this node archives the log, or has not finished doing so.
func (a *Archiver) hasWork() bool {
	current, owed := a.duty()
	return current || owed != 0
}

// finishOnStop returns the function that Run calls once ctx has ended. It uploads the rest of the
// log, or reports what the archive lacks. That report does not depend on the function being reached
// or returning, because a call to a hung mount cannot be interrupted.
func (a *Archiver) finishOnStop(ctx context.Context) (finish func()) {
	limited, cancel := context.WithCancelCause(context.WithoutCancel(ctx))
	begun, reported := make(chan struct{}), make(chan struct{})
	context.AfterFunc(ctx, func() {
		defer close(reported)
		wasOnDuty := a.endDuty()
		close(begun)
		late := time.NewTimer(a.o.Archive.FinishTimeout)
		defer late.Stop()
		select {
		case <-limited.Done():
		case <-late.C:
			cancel(fmt.Errorf("the upload took longer than %s", a.o.Archive.FinishTimeout))
		}
		a.reportUnarchived(wasOnDuty, context.Cause(limited))
	})
	return func() {
		<-begun
		cancel(a.uploadRest(limited))
		<-reported
	}
}

// endDuty makes this node owe what it has committed, if it has been archiving.
func (a *Archiver) endDuty() (wasOnDuty bool) {
	// The node may refuse writes already, and then no longer counts as active.
	wasActive := a.o.Archive.Role == "active" && a.o.Host.Role() == failover.RoleActive
	_, owed := a.duty()
	a.mu.Lock()
	defer a.mu.Unlock()
	a.mu.stopping, a.mu.onDuty = true, a.mu.onDuty || wasActive
	return a.mu.onDuty || owed != 0
}

// uploadRest uploads what this node owes, and closes a gap with a backup.
func (a *Archiver) uploadRest(ctx context.Context) (err error) {
	// The first attempt may only find another writer's chunk.
	for attempt := 0; attempt < 2 && err == nil && a.hasWork(); attempt++ {
		err = a.archiveLog(ctx)
	}
	if err == nil && a.Status().Gap != 0 {
		_, err = a.Backup(ctx, admin.BackupRequest{Note: archive.NoteAfterGap}, func(admin.Event) {})
	}
	return err
}

func (a *Archiver) reportUnarchived(wasOnDuty bool, why error) {
	lacking := a.describeOwed()
	if gap := a.Status().Gap; gap != 0 && wasOnDuty {
		lacking = strings.TrimPrefix(fmt.Sprintf("%s; a gap up to LSN %d that no backup has closed", lacking, gap), "; ")
	}
	if lacking != "" && !a.o.Store.Blank() {
		const message = "the node stops before its log is archived; keep its data directory until a node has archived these records"
		a.o.Logger.Error(message, "records", lacking, "error", why)
		a.o.Events.Record(events.Snapshot, message, slog.String("records", lacking))
	}
}

// describeOwed names the records that this node has yet to upload after its duty, or returns "".
func (a *Archiver) describeOwed() string {
	_, owed := a.duty()
	a.mu.Lock()
	defer a.mu.Unlock()
	switch {
	case owed == 0:
		return ""
	case a.mu.known:
		return fmt.Sprintf("LSN %d to %d", a.mu.at.LSN+1, owed)
	}
	return fmt.Sprintf("up to LSN %d", owed)
}

// MaxFinishTimeout is below the time that a node gives each of its tasks to stop.
const MaxFinishTimeout = 8 * time.Second
