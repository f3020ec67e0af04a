package archive

import (
	"context"
	"slices"

	"repld/wal"
)

// generation returns another generation of the same group, for reading.
func (a *Archive) generation(n int) *Archive {
	other := &Archive{o: a.o, store: a.store}
	other.o.Generation = n
	return other
}

// Replaces reports whether a history is the label of an earlier generation, and not of this one. A
// restore has then replaced it (R31).
func (a *Archive) Replaces(ctx context.Context, history string) (bool, error) {
	for n := a.Generation(); n > 0 && a.Generation() > 1; n-- {
		ids, err := a.generation(n).historyIDs(ctx, nil)
		if err != nil {
			return false, err
		}
		if slices.Contains(ids, history) {
			return n < a.Generation(), nil
		}
	}
	return false, nil
}

// HighestEpoch returns the highest epoch in the archived logs of all generations.
func (a *Archive) HighestEpoch(ctx context.Context) (highest wal.Epoch, err error) {
	newest, err := a.newestGeneration(ctx)
	for n := 1; n <= newest && err == nil; n++ {
		var end wal.Position
		end, err = a.generation(n).End(ctx)
		highest = max(highest, end.Epoch)
	}
	return highest, err
}

// Latest is like [Archive.End], but also considers the readable backups, which can be ahead of the
// log.
func (a *Archive) Latest(ctx context.Context) (wal.Position, error) {
	end, err := a.End(ctx)
	if err != nil {
		return end, err
	}
	backups, err := a.Backups(ctx)
	if err != nil && !SkipsBackups(err) {
		return end, err
	}
	for _, b := range backups {
		if b.Position.Ahead(end) {
			end = b.Position
		}
	}
	return end, nil
}
