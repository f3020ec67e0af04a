package archiving

import (
	"context"
	"errors"

	"repld/internal/archive"
)

// HasHistory reports whether the archive holds backups or log of this group. A group whose nodes
// are all blank is then not new: its volumes are missing (R11).
func (a *Archiver) HasHistory(ctx context.Context) (bool, error) {
	if a.o.Archive.Restored || !a.o.Archive.Enabled() {
		return a.o.Archive.Restored, nil
	}
	ar, err := a.o.openArchive(ctx)
	if errors.Is(err, archive.ErrNotFound) {
		return false, nil
	}
	if err != nil {
		return false, err
	}
	if ar.Generation() > 1 {
		return true, nil
	}
	return hasData(ctx, ar)
}

func hasData(ctx context.Context, ar *archive.Archive) (bool, error) {
	if found, err := ar.HasChunks(ctx); found || err != nil {
		return found, err
	}
	backups, err := ar.Backups(ctx)
	return len(backups) > 0, err
}
