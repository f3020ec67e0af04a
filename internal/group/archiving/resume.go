package archiving

import (
	"cmp"
	"context"
	"slices"

	"repld/internal/archive"
	"repld/wal"
)

// resume finds the position from which this node continues the archive, and notes there if that
// leaves a gap or begins a branch.
func (a *Archiver) resume(ctx context.Context, ar *archive.Archive) (wal.Position, listing, error) {
	l, err := a.listAndCheckOwner(ctx, ar)
	if err == nil {
		l.inherited, err = a.continueParent(ctx, ar, &l)
	}
	if err == nil {
		err = a.checkBranch(l)
	}
	if err != nil {
		return wal.Position{}, l, err
	}
	a.recordBackups(l.backups...)
	at, gap := a.resumePosition(l)
	if gap != 0 || a.leavesChunksBehind(l, at) {
		if err := a.checkReadable(l); err != nil {
			return at, l, err
		}
	}
	if gap != 0 && !slices.Contains(l.notes.Gaps, gap) {
		if err := a.writeNote(ctx, ar, func() error { return ar.NoteGap(ctx, gap) }); err != nil {
			return at, l, err
		}
	}
	branch := archive.Branch{Epoch: a.o.Store.Log.End().Epoch, LSN: at.LSN}
	if a.leavesChunksBehind(l, at) && !slices.Contains(l.notes.Branches, branch) {
		if err := a.writeNote(ctx, ar, func() error { return ar.NoteBranch(ctx, branch) }); err != nil {
			return at, l, err
		}
	}
	a.setPosition(at)
	a.SetGap(max(gap, a.openGap(l.notes, l.backups)))
	a.setFirstBackupDue(l.inherited.LSN != 0)
	return at, l, nil
}

func (a *Archiver) writeNote(ctx context.Context, ar *archive.Archive, write func() error) error {
	if err := a.claimOwnership(ctx, ar); err != nil {
		return err
	}
	return write()
}

// leavesChunksBehind reports whether the archived log ends in an earlier epoch than this node's,
// and beyond at.
func (a *Archiver) leavesChunksBehind(l listing, at wal.Position) bool {
	end := newestPosition(archivedPositions(l.chunks, nil))
	return end.LSN > at.LSN && end.Epoch < a.o.Store.Log.End().Epoch && !a.o.Store.OnLocalLog(end)
}

// resumePosition returns the newest archived position that is in this node's log and from which the
// listed chunks have no gap back to a backup. Missing ranges are thus archived again if the log
// still has them. Otherwise gap is the LSN up to which records are missing.
func (a *Archiver) resumePosition(l listing) (at wal.Position, gap wal.LSN) {
	start := a.o.Store.Log.Start()
	base := max(a.newestBackup(l.backups).LSN, l.inherited.LSN)
	covered := max(base, l.unlisted)
	at, gap = start, start.LSN // used if no archived position is in this log
	for limit := a.o.Store.Log.End().LSN; ; {
		archived := a.lastArchived(l.chunks, limit)
		if archived == (wal.Position{}) {
			break
		}
		behind := archive.ContiguousAfter(l.chunks, archived)
		if behind <= covered {
			return archived, 0
		}
		if at == start {
			at, gap = archived, behind
		}
		limit = behind - 1
	}
	if start == (wal.Position{}) { // this log has every record
		return start, 0
	}
	if gap <= base {
		gap = 0
	}
	return at, gap
}

// openGap returns the last noted gap that no backup has closed, or 0.
func (a *Archiver) openGap(notes archive.Notes, backups []archive.Backup) wal.LSN {
	if gap := notes.LastGap(a.o.Committed.LSN()); gap > a.newestBackup(backups).LSN {
		return gap
	}
	return 0
}

// newestBackup returns the position of the newest backup that may belong to this log's history.
func (a *Archiver) newestBackup(all []archive.Backup) wal.Position {
	positions := archivedPositions(nil, slices.DeleteFunc(slices.Clone(all), archive.Backup.IsRejected))
	// Newest first, because after a start each comparison may read a segment.
	slices.SortFunc(positions, func(p, q wal.Position) int { return cmp.Compare(q.LSN, p.LSN) })
	for _, p := range positions {
		if !a.logLacks(p) {
			return p
		}
	}
	return wal.Position{}
}

// lastArchived returns the newest archived position up to limit that is in this log, or zero if
// there is none.
func (a *Archiver) lastArchived(chunks []archive.Chunk, limit wal.LSN) (at wal.Position) {
	start := a.o.Store.Log.Start().LSN
	for _, c := range slices.Backward(chunks) {
		if c.End.LSN > at.LSN && c.End.LSN >= start && c.End.LSN <= limit && a.o.Store.OnLocalLog(c.End) {
			at = c.End
		}
	}
	return at
}
