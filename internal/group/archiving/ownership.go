package archiving

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"repld/failover"
	"repld/internal/archive"
	"repld/wal"
)

// listing is what a node sees of the archive before it writes there.
type listing struct {
	backups   []archive.Backup
	notes     archive.Notes
	chunks    []archive.Chunk // the end of the log
	unlisted  wal.LSN         // chunks that begin up to here may be left out
	inherited wal.Position    // the fork, if it takes the place of a first backup
}

func (l *listing) positions() []wal.Position { return archivedPositions(l.chunks, l.backups) }

// listAndCheckOwner lists the archive, and refuses it if it belongs to another history (R23).
func (a *Archiver) listAndCheckOwner(ctx context.Context, ar *archive.Archive) (l listing, err error) {
	l.backups, err = ar.Backups(ctx)
	if err != nil && !archive.SkipsBackups(err) {
		return l, fmt.Errorf("list the backups: %w", err)
	}
	id := a.o.HistoryID()
	label, err := ar.MatchHistoryID(ctx, id, l.backups...)
	if err != nil {
		return l, a.addForeignHint(ar, err)
	}
	if l.notes, err = ar.Notes(ctx); err != nil {
		return l, err
	}
	if err := a.listTail(ctx, ar, &l); err != nil {
		return l, fmt.Errorf("list the archive: %w", err)
	}
	if err := a.checkSameHistory(ctx, ar, l); err != nil {
		return l, err
	}
	all := l.positions()
	owned := label != "" && label == id || label == "" && len(all) == 0 || slices.ContainsFunc(all, a.o.Store.OnLocalLog)
	if !owned && (label != "" || !a.mayPrecedeLog(all)) {
		return l, a.addForeignHint(ar, fmt.Errorf("%w, unless this node is still catching up: no archived position is in its log", archive.ErrForeign))
	}
	a.owned.Store(owned)
	return l, nil
}

// leaveReplacedHistory returns the next generation of an archive whose history a restore has
// replaced, and otherwise ar.
func (a *Archiver) leaveReplacedHistory(ctx context.Context, ar *archive.Archive) (*archive.Archive, error) {
	replaced, own := a.o.Archive.Replaced, a.o.HistoryID()
	if replaced == nil || own == "" || replaced(own) {
		return ar, nil
	}
	owners, err := ar.Owners(ctx)
	unlabeled := false // as the first release has left it
	if err == nil && len(owners) == 0 && a.o.Archive.Restored && ar.Generation() == 1 {
		unlabeled, err = hasData(ctx, ar)
	}
	// Two restores at once may both have labeled the generation.
	owners = slices.DeleteFunc(owners, func(id string) bool { return id == own })
	current := slices.ContainsFunc(owners, func(id string) bool { return !replaced(id) })
	if err != nil || current || (len(owners) == 0 && !unlabeled) {
		return ar, err
	}
	a.o.Logger.Info("the restored group begins a new generation of its archive", "generation", ar.Generation()+1)
	return ar.BeginGeneration(ctx, own)
}

// listTail lists the chunks from the end of this node's log on. It goes back to the start of that
// log only if it must: to find a common position, or to fill a gap.
func (a *Archiver) listTail(ctx context.Context, ar *archive.Archive, l *listing) (err error) {
	var tail archive.Tail
	at := a.o.Store.Log.End()
	if l.chunks, err = tail.List(ctx, ar, at, l.notes.Branches); err != nil {
		return err
	}
	start := a.o.Store.Log.Start().LSN
	if tail.Unlisted() > start && (a.lastArchived(l.chunks, at.LSN).LSN == 0 || a.openGap(l.notes, l.backups) != 0) {
		at.LSN = start
		l.chunks, err = tail.List(ctx, ar, at, l.notes.Branches)
	}
	l.unlisted = tail.Unlisted()
	return err
}

// checkSameHistory rejects the archive of another history, such as that of an earlier cluster of
// the same name, because a restore might prefer its backups. An archive is foreign if it starts
// with a different record in the same epoch, or if it has records of this active's epoch or a later
// one that the active does not have.
func (a *Archiver) checkSameHistory(ctx context.Context, ar *archive.Archive, l listing) error {
	foreign, err := a.beginsDifferently(ctx, ar)
	if err != nil {
		return fmt.Errorf("read the archive: %w", err)
	}
	newest, epoch := newestPosition(l.positions()), a.o.Fence.Epoch()
	active := a.o.Host.Active() || a.o.Host.Role() == failover.RoleActive
	if foreign || active && (newest.Epoch > epoch || newest.Epoch == epoch && a.logLacks(newest)) {
		if err := a.checkReadable(l); err != nil {
			return err
		}
		return fmt.Errorf("the archive holds another history of a cluster named %s, up to %s, while this cluster is in epoch %d; "+
			"stop any copy of a node that writes there; %s", a.o.Cluster, newest, epoch, a.foreignRemedy(ar))
	}
	return nil
}

func (a *Archiver) beginsDifferently(ctx context.Context, ar *archive.Archive) (foreign bool, err error) {
	first, _ := a.o.Store.Log.FrameAt(1)
	if first == nil { // it was trimmed, or is not written yet
		return false, nil
	}
	chunks, err := ar.ChunksAt(ctx, 1)
	for _, c := range chunks {
		if err != nil || foreign || a.o.Store.OnLocalLog(c.End) {
			continue
		}
		err = ar.ReadChunk(ctx, c, func(f *wal.Frame) error {
			foreign = f.Epoch == first.Epoch && f.Hash != first.Hash
			return archive.ErrStop
		})
		if errors.Is(err, archive.ErrStop) {
			err = nil
		}
	}
	return foreign, err
}

// logLacks reports whether p is not in this node's log, and not before its start either.
func (a *Archiver) logLacks(p wal.Position) bool {
	return p.LSN >= a.o.Store.Log.Start().LSN && !a.o.Store.OnLocalLog(p)
}

// checkBranch refuses to continue an archive whose end this node's history has left out without
// consent to data loss (R26). A restore follows the highest epoch, so a started copy of a disk
// would otherwise replace the writes of the real node.
func (a *Archiver) checkBranch(l listing) error {
	end := newestPosition(l.positions())
	if end.LSN == 0 || end.Epoch >= a.o.Store.Log.End().Epoch || a.o.Store.OnLocalLog(end) {
		return nil
	}
	if h := a.o.History(); h.AllowedLossAfter(end.Epoch) || !a.logLacks(end) && !h.Omits(end.Epoch, end.LSN) {
		return nil
	}
	if err := a.checkReadable(l); err != nil {
		return err
	}
	return fmt.Errorf("the archive ends at %s, which this node's log lacks: the node may run on a copy or an older snapshot of a disk. "+
		"Give a copy another archive.url. To make restores follow this node and leave out those records, "+
		"run replctl backup create --allow-data-loss", end)
}

// hasRival reports whether another writer has continued the archive since it was listed, with
// records that this node does not have. This node's next chunk begins at first.
func (a *Archiver) hasRival(ctx context.Context, log *archive.Appender, first wal.LSN, listed listing) (bool, error) {
	chunks, err := log.Others(ctx, first)
	end := a.o.Store.Log.End()
	return slices.ContainsFunc(chunks, func(c archive.Chunk) bool {
		behind := !a.o.Host.Active() && c.End.Ahead(end) // a standby may not have them yet
		return !behind && !a.o.Store.OnLocalLog(c.End) && !slices.Contains(listed.chunks, c)
	}), err
}

// mayPrecedeLog reports whether archived positions that are not in the log may belong to the part
// that was trimmed. Such an archive is continued after a gap, but not labeled.
func (a *Archiver) mayPrecedeLog(all []wal.Position) bool {
	start := a.o.Store.Log.Start()
	return newestPosition(all).Epoch <= a.o.Fence.Epoch() &&
		slices.ContainsFunc(all, func(p wal.Position) bool { return p.LSN < start.LSN })
}

// claimOwnership must be called before each write. It labels an archive that listAndCheckOwner has
// attributed to this history, and fails if another history has claimed the archive since.
func (a *Archiver) claimOwnership(ctx context.Context, ar *archive.Archive) error {
	id := a.o.HistoryID()
	if id != "" && a.owned.Load() {
		return a.addForeignHint(ar, ar.ClaimForHistory(ctx, id))
	}
	_, err := ar.MatchHistoryID(ctx, id)
	return a.addForeignHint(ar, err)
}

// addForeignHint adds the remedy to archive.ErrForeign.
func (a *Archiver) addForeignHint(ar *archive.Archive, err error) error {
	if errors.Is(err, archive.ErrForeign) {
		return fmt.Errorf("%w; %s", err, a.foreignRemedy(ar))
	}
	return err
}

func (a *Archiver) foreignRemedy(ar *archive.Archive) string {
	return fmt.Sprintf("to get its data back, preview the restore with replctl restore --in-place "+
		"--group %s --generation %d --latest --plan. Only if that data is not wanted, restart "+
		"with another archive.url, and run replctl backup create",
		a.o.Group, ar.Generation())
}

// archivedPositions returns the end positions of the chunks and the positions of the backups. It
// omits the empty position, which all histories share.
func archivedPositions(chunks []archive.Chunk, backups []archive.Backup) (all []wal.Position) {
	for _, c := range slices.Backward(chunks) { // the newest is the most likely to be in a log
		all = append(all, c.End)
	}
	for _, b := range backups {
		if b.Position.LSN > 0 {
			all = append(all, b.Position)
		}
	}
	return all
}

func newestPosition(all []wal.Position) (at wal.Position) {
	for _, p := range all {
		if p.Ahead(at) {
			at = p
		}
	}
	return at
}
