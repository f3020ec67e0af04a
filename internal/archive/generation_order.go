package archive

import (
	"context"
	"slices"

	"repld/wal"
)

// generation returns another generation of the same group, or for 0 this one. All have one key.
func (a *Archive) generation(n int) *Archive {
	if n == 0 || n == a.Generation() {
		return a
	}
	other := &Archive{
		o: a.o, store: a.store, keys: a.keys, recipients: a.recipients, mac: a.mac,
		ageHeaderSize: a.ageHeaderSize, limiter: a.limiter, encodedMetadata: a.encodedMetadata,
	}
	other.o.Generation = n
	return other
}

// Replaces reports whether a history belongs to an earlier generation, and not to this one. A
// restore has then replaced it (R31).
func (a *Archive) Replaces(ctx context.Context, history string) (bool, error) {
	if a.Generation() == 1 {
		return false, nil
	}
	own, err := a.historyIDs(ctx, nil)
	if err != nil || slices.Contains(own, history) {
		return false, err
	}
	earlier, err := a.earlierHistories(ctx)
	return slices.Contains(earlier, history), err
}

// earlierHistories returns the labels of the earlier generations, and all copies of them.
func (a *Archive) earlierHistories(ctx context.Context) (all []string, err error) {
	for n := a.Generation(); n > 1; n-- {
		entry, err := a.generation(n).readChain(ctx)
		if err != nil {
			return nil, err
		}
		labels, err := a.generation(n-1).historyIDs(ctx, nil)
		if err != nil {
			return nil, err
		}
		all = slices.Concat(all, entry.replaces, labels)
	}
	slices.Sort(all)
	return slices.Compact(all), nil
}

// recordReplaced copies the labels of the earlier generations to this one, whose history is own, or
// renews the copies. Former nodes then also stop after those generations have been removed.
func (a *Archive) recordReplaced(ctx context.Context, own string) error {
	earlier, err := a.earlierHistories(ctx)
	for _, id := range earlier {
		if err == nil && id != own {
			err = a.ensureEmpty(ctx, replacesPrefix+id)
		}
	}
	return err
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
