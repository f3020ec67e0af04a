package restore

import (
	"context"
	"fmt"

	"repld/internal/archive"
	"repld/internal/base/plural"
	"repld/internal/operate/admin"
	"repld/internal/restore/copies"
	"repld/wal"
)

// laterGenerationWarnings says what a target in an earlier generation leaves out. The machines
// cannot tell, because they may have lost that history.
func (j *job) laterGenerationWarnings(ctx context.Context) []string {
	source := j.copy.Archive
	if earlier, _ := source.Superseded(ctx); !earlier { // the build has just read the same
		return nil
	}
	warning := fmt.Sprintf("the target is in generation %d, so the copy lacks all writes of the "+
		"later ones", source.Generation())
	o := j.source
	o.Generation = 0
	newest, err := archive.Open(ctx, o)
	var later admin.Changes
	if err == nil {
		later, err = archivedChanges(ctx, newest)
	}
	if err == nil {
		warning += fmt.Sprintf("; the log of generation %d has %s, and stays in the archive",
			newest.Generation(), plural.Count(later.Writes, "write"))
	}
	return []string{warning}
}

// archivedChanges describes all log that a generation still has.
func archivedChanges(ctx context.Context, ar *archive.Archive) (all admin.Changes, err error) {
	chunks, err := ar.Chunks(ctx)
	if err != nil || len(chunks) == 0 {
		return all, err
	}
	start := wal.Position{LSN: chunks[0].First - 1, Hash: chunks[0].Prev}
	err = copies.WalkArchive(ctx, ar, start, func(f *wal.Frame) error {
		return copies.AddChanges(&all, f, 0)
	})
	return all, err
}
