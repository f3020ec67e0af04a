package archiving

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"repld/internal/archive"
	"repld/wal"
)

// listAndCheckOwner lists the archive, and refuses it if it belongs to another history (R23).
func (a *Archiver) listAndCheckOwner(ctx context.Context, ar *archive.Archive) ([]archive.Chunk, []archive.Backup, error) {
	backups, err := ar.Backups(ctx)
	if err != nil && !errors.Is(err, archive.ErrDamaged) && !errors.Is(err, archive.ErrVersion) {
		return nil, nil, fmt.Errorf("list the backups: %w", err)
	}
	id := a.o.HistoryID()
	label, err := ar.MatchHistoryID(ctx, id, backups...)
	if err != nil {
		return nil, nil, addForeignArchiveHint(err)
	}
	chunks, err := a.listChunks(ctx, ar, backups)
	if err != nil {
		return nil, nil, err
	}
	all := archivedPositions(chunks, backups)
	owned := label != "" && label == id || label == "" && len(all) == 0 || slices.ContainsFunc(all, a.o.Store.OnLocalLog)
	if !owned && (label != "" || !a.mayPrecedeLog(all)) {
		return nil, nil, addForeignArchiveHint(fmt.Errorf("%w, unless this node is still catching up: no archived position is in its log", archive.ErrForeign))
	}
	a.owned.Store(owned)
	return chunks, backups, nil
}

// mayPrecedeLog reports whether archived positions that are not in the log may belong to the part
// that was trimmed. Such an archive is continued after a gap, but not labeled.
func (a *Archiver) mayPrecedeLog(all []wal.Position) bool {
	start := a.o.Store.Log.Start()
	return newestPosition(all).Epoch <= a.o.Fence.Epoch() &&
		slices.ContainsFunc(all, func(p wal.Position) bool { return p.LSN < start.LSN })
}

// claimOwnership must be called before each write. It labels an archive that inspect has attributed
// to this history, and fails if another history has claimed the archive since.
func (a *Archiver) claimOwnership(ctx context.Context, ar *archive.Archive) error {
	id := a.o.HistoryID()
	if id != "" && a.owned.Load() {
		return addForeignArchiveHint(ar.ClaimForHistory(ctx, id))
	}
	_, err := ar.MatchHistoryID(ctx, id)
	return addForeignArchiveHint(err)
}

// addForeignArchiveHint adds the remedy to archive.ErrForeign.
func addForeignArchiveHint(err error) error {
	if errors.Is(err, archive.ErrForeign) {
		return fmt.Errorf("%w; set another archive.url or move the old archive away, restart the node, and run replctl backup create", err)
	}
	return err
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
