package restore

import (
	"context"
	"fmt"
	"strings"
	"time"

	"repld/internal/archive"
)

// adviseMount returns the sentences that follow the refusal to restore a group that serves, or "".
// Empty nodes take an empty mount point for a new archive, and begin a new history in it.
func adviseMount(ctx context.Context, o archive.Options) string {
	dir, isDir := strings.CutPrefix(o.URL, "file://")
	if !isDir {
		return ""
	}
	began := ""
	if at := firstArchived(ctx, o); !at.IsZero() {
		began = ". Its history began at " + at.UTC().Format(time.RFC3339)
	}
	return fmt.Sprintf("%s. If earlier data is missing, check that %s is mounted on all "+
		"data nodes, and repeat the command", began, dir)
}

// firstArchived returns the time of the first chunk of the log, or zero if that cannot be read.
func firstArchived(ctx context.Context, o archive.Options) (at time.Time) {
	ar, err := archive.Open(ctx, o)
	if err != nil {
		return at
	}
	if chunks, _ := ar.ChunksAt(ctx, 1); len(chunks) > 0 {
		at, _ = ar.TimeOf(ctx, chunks, chunks[0].End)
	}
	return at
}
