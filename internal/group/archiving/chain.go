package archiving

import (
	"context"
	"fmt"
	"time"

	"repld/internal/archive"
	"repld/internal/base/datadir"
	"repld/wal"
)

// continueParent links the generation of a restored group to its parent, and archives the frames
// between the fork and the start of the log. It can be interrupted and repeated. It returns the
// fork if the generation has no backup, but the earlier ones lead there, and otherwise zero.
func (a *Archiver) continueParent(
	ctx context.Context, ar *archive.Archive, l *listing,
) (fork wal.Position, err error) {
	if ar.Generation() == 1 {
		return fork, nil
	}
	local := archive.Unarchived{FS: a.o.FS, Dir: a.o.Store.Path(datadir.Unarchived)}
	logStart := a.o.Store.Log.Start()
	start, err := local.Start(logStart)
	if err != nil {
		return fork, err
	}
	link, err := a.ensureLink(ctx, ar, start)
	if err != nil || link.Parent == 0 {
		return fork, err
	}
	if start == link.Fork && start != logStart {
		if err := local.Upload(ctx, ar, start.LSN, logStart.LSN); err != nil {
			return fork, err
		}
		if err := a.listTail(ctx, ar, l); err != nil {
			return fork, err
		}
	}
	if err := a.o.FS.RemoveAll(local.Dir); err != nil || len(l.backups) > 0 {
		return fork, err
	}
	if found, err := ar.HasBase(ctx); !found {
		return fork, err
	}
	return link.Fork, nil
}

// ensureLink returns the link of the generation, and writes it if this node's records begin at a
// position of an earlier one.
func (a *Archiver) ensureLink(
	ctx context.Context, ar *archive.Archive, start wal.Position,
) (archive.Link, error) {
	link, err := ar.Link(ctx)
	if err != nil || link.Parent != 0 {
		return link, err
	}
	began, found := a.firstEpochChange()
	if !found {
		return link, nil
	}
	if err := a.claimOwnership(ctx, ar); err != nil {
		return link, err
	}
	if link, err = ar.LinkToParent(ctx, start, began); err != nil {
		return link, fmt.Errorf("find the parent of generation %d: %w", ar.Generation(), err)
	}
	return link, nil
}

// firstEpochChange returns when the restored history began, if the log still starts there. Only the
// restored part of a frame can precede its first epoch.
func (a *Archiver) firstEpochChange() (_ time.Time, found bool) {
	at := a.o.Store.Log.Start()
	for range maxRestoredFrames {
		f, err := a.o.Store.Log.FrameAt(at.LSN + 1)
		if err != nil || f == nil {
			break
		}
		if f.Epoch > at.Epoch {
			return f.Time, true
		}
		at = f.End()
	}
	return time.Time{}, false
}

// maxRestoredFrames limits the search of [Archiver.firstEpochChange]. Up to release 0.7.0, the
// restored part of a frame may be divided.
const maxRestoredFrames = 256

// setFirstBackupDue records whether the generation relies on its parent for want of a backup.
// [Archiver.RunSchedule] then takes one, because seeding and log shipping read only one generation.
func (a *Archiver) setFirstBackupDue(due bool) {
	if was := a.firstBackupDue.Swap(due); due && !was {
		a.wakeSchedule()
	}
}

// checkInherited finds out whether a restored history can be restored before its first backup. It
// does so once, when the archive has reached an epoch after the fork. A restore otherwise waits for
// that backup. The check reads the inherited log, so archiving goes on beside it.
func (a *Archiver) checkInherited(ctx context.Context, ar *archive.Archive, archived wal.Position) {
	if a.uncheckedFork.LSN == 0 || archived.Epoch <= a.uncheckedFork.Epoch {
		return
	}
	a.uncheckedFork = wal.Position{}
	a.inheritedCheck.Go(func() {
		restorable, err := ar.RestorableFromAncestors(ctx)
		if err != nil {
			a.o.Logger.Info("failed to check the earlier generations", "error", err)
		}
		a.inherited.Store(restorable)
	})
}
