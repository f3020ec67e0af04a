package archiving

import (
	"context"
	"fmt"
	"slices"
	"time"

	"repld/internal/archive"
	"repld/wal"
)

// logEnd notices that the archive has been replaced by an older copy of itself (R26). A [Comparer]
// does not, once the next upload has brought that copy to the writer's position.
type logEnd struct {
	archive *archive.Archive
	last    archive.Chunk // zero if no chunk ends where the writer continues
	checked time.Time
}

// watchEnd returns the logEnd of a writer that continues at a position.
func watchEnd(ar *archive.Archive, listed []archive.Chunk, at wal.Position) *logEnd {
	e := &logEnd{archive: ar, checked: time.Now()}
	if i := slices.IndexFunc(listed, func(c archive.Chunk) bool { return c.End == at }); i >= 0 {
		e.last = listed[i]
	}
	return e
}

// isDue reports whether a writer with nothing to upload should call check.
func (e *logEnd) isDue() bool { return e.last.First != 0 && time.Since(e.checked) >= compareInterval }

// check returns [archive.ErrNotFound] if the archive has lost the last chunk. The next attempt to
// archive then fills the gap, or has a backup close it.
func (e *logEnd) check(ctx context.Context) error {
	e.checked = time.Now()
	if e.last.First == 0 {
		return nil
	}
	if lost, err := e.archive.HasLost(ctx, e.last); !lost {
		return err
	}
	return fmt.Errorf("the archive has lost the log up to LSN %d, and may be an older copy: %w",
		e.last.End.LSN, archive.ErrNotFound)
}

// advance checks the last chunk, and then watches c. It must follow the upload of c, or an archive
// that is replaced between the two would pass every check.
func (e *logEnd) advance(ctx context.Context, c archive.Chunk) error {
	err := e.check(ctx)
	e.last = c
	return err
}
