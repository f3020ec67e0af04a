package archive

import (
	"context"
	"errors"
	"fmt"
	"slices"
)

var (
	// ErrNeeded means that a generation must not be deleted.
	ErrNeeded = errors.New("the generation is still needed")
	// ErrDeleted means that an operator has deleted a generation.
	ErrDeleted = errors.New("it has been deleted")

	errUnproven = fmt.Errorf("%w: its rows have not passed their check", ErrUnusable)
)

// Deletion describes the effect of [Archive.DeleteGeneration].
type Deletion struct {
	GenerationInfo
	// Descendants are the generations that lose their points before their oldest backup.
	Descendants []int `json:"descendants,omitempty"`
	// Ranges are the undone ranges that can then no longer be salvaged.
	Ranges []string `json:"ranges,omitempty"`
}

// PlanDeletion makes the checks of [Archive.DeleteGeneration]. It returns [ErrNeeded] unless the
// newest generation and all descendants of this one can be restored without it (R23).
func (a *Archive) PlanDeletion(ctx context.Context) (d Deletion, err error) {
	newest, err := a.newestGeneration(ctx)
	if err != nil {
		return d, err
	}
	if a.Generation() >= newest {
		return d, fmt.Errorf("%w: it is the newest; use replctl backup expire", ErrNeeded)
	}
	if d.GenerationInfo, err = a.describe(ctx); err != nil {
		return d, err
	}
	for n := a.Generation() + 1; n <= newest; n++ {
		later := a.generation(n)
		needs, err := later.needsForFork(ctx, a.Generation())
		if err != nil {
			return d, err
		}
		if needs {
			d.Descendants = append(d.Descendants, n)
		} else if n < newest {
			continue
		}
		remedy := takeBackup
		if n < newest {
			remedy = fmt.Sprint("first run replctl backup delete --generation ", n)
		}
		err = later.verifyWithout(ctx, a.Generation())
		if n == newest && errors.Is(err, errUnproven) {
			remedy = "run replctl backup create --digest"
		}
		if IsLasting(err) {
			return d, fmt.Errorf("%w: generation %d cannot be restored without it (%v); %s",
				ErrNeeded, n, err, remedy)
		} else if err != nil {
			return d, err
		}
	}
	if d.Ranges, err = a.DependentRanges(ctx); err != nil {
		return d, err
	}
	return d, a.checkUnused(ctx)
}

// needsForFork reports whether an ancestor is needed to restore this generation to its fork.
func (a *Archive) needsForFork(ctx context.Context, ancestor int) (bool, error) {
	inherited, err := a.inherit(ctx, 0)
	if err != nil || !slices.Contains(inherited.ancestors, ancestor) {
		return false, err
	}
	other, err := a.inheritedBase(ctx, ancestor)
	if err != nil || len(other.backups) == 0 || !other.backups[0].IsProven() {
		return true, err
	}
	if err = a.verifyRestorable(ctx, other.backups[0], other.chunks, nil); IsLasting(err) {
		return true, nil
	}
	return false, err
}

// verifyWithout reads all that a restore of this generation to its end would read, if the given one
// were deleted.
func (a *Archive) verifyWithout(ctx context.Context, deleted int) (err error) {
	var base contents
	if base.backups, err = a.Backups(ctx); err != nil && !SkipsBackups(err) {
		return err
	}
	if len(base.backups) == 0 {
		if base, err = a.inheritedBase(ctx, deleted); err != nil {
			return err
		}
	}
	if len(base.backups) == 0 {
		return fmt.Errorf("%w: it has no backup", ErrNotFound)
	}
	base.backups = slices.DeleteFunc(base.backups, func(b Backup) bool { return !b.IsProven() })
	if len(base.backups) == 0 {
		return errUnproven
	}
	own, err := a.Chunks(ctx)
	if err != nil {
		return err
	}
	return a.verifyRestorable(ctx, base.backups[len(base.backups)-1], append(base.chunks, own...), nil)
}

// checkUnused returns [ErrNeeded] if a backup is protected or being read.
func (a *Archive) checkUnused(ctx context.Context) error {
	notes, err := a.Notes(ctx)
	for id := range notes.Protected {
		return fmt.Errorf("%w: a backup is protected; run replctl backup protect %s --remove "+
			"--generation %d", ErrNeeded, id, a.Generation())
	}
	if len(notes.reading) > 0 {
		return fmt.Errorf("%w: a restore reads it; try again when that has ended, or an hour "+
			"after it was killed", ErrNeeded)
	}
	return err
}

// DeleteGeneration deletes the backups and the log of this generation. It keeps what stops the
// nodes of its history (R31), and what tells when it served. It can be interrupted and repeated.
func (a *Archive) DeleteGeneration(ctx context.Context) (Deletion, error) {
	d, err := a.PlanDeletion(ctx)
	if err != nil {
		return d, err
	}
	// A locked store would keep the mark as well as the data, which could then not be restored.
	if (&expiry{Archive: a}).keepsNotes(ctx) {
		return d, fmt.Errorf("%w; allow deletion, or use a lifecycle rule", ErrRetained)
	}
	var kept []string
	for _, id := range d.Histories {
		kept = append(kept, historyFolder+"/"+id)
	}
	if d.Parent == 0 && d.Number > 1 && !d.Began.IsZero() {
		kept = append(kept, d.name())
	}
	for _, name := range append(kept, deletedMark) {
		if err := a.ensureEmpty(ctx, name); err != nil {
			return d, err
		}
	}
	for _, folder := range dataFolders() {
		err := a.list(ctx, folder, func(_ string, i ObjectInfo) error {
			return a.store.Delete(ctx, i.Key)
		})
		if err != nil {
			return d, fmt.Errorf("%w; repeat the command to delete the rest", err)
		}
	}
	return d, nil
}

// refuseDeleted returns [ErrDeleted] if a deletion of this generation has begun. What is left of it
// could otherwise pass for a history that ended earlier.
func (a *Archive) refuseDeleted(ctx context.Context) error {
	entry, err := a.readChain(ctx)
	if entry.deleted {
		return fmt.Errorf("generation %d of the archive: %w; see replctl backup generations",
			a.Generation(), ErrDeleted)
	}
	return err
}
