package inspect

import (
	"context"
	"path/filepath"
	"strings"

	"repld/internal/archive"
	"repld/snapshot"
)

// Options select what [Verify] checks. The zero value selects everything.
type Options struct {
	Group    string // only this group
	NoReplay bool   // do not rebuild the state from the log

	// For an archive.
	Cluster  string                 // only this cluster
	KeyFile  string                 // the key of an encrypted archive
	Progress func(archive.Progress) // may be nil
}

// Verify checks whatever it finds at a path or URL:
//
//	file://…, s3://…, azure://…   an archive: all backup objects and all archived log
//	DIR/CLUSTER/GROUP/about.json  an archive, given by its directory
//	DIR/snapshot.json             a checkpoint or snapshot: file hashes, then the state
//	DIR/marker.manifest…          a bare state
//	DIR/groups, DIR/wal           the data directory of a node or of a group
//
// Damage is part of the report. An error means that there was nothing to check, or that an archive
// could not be read.
func Verify(ctx context.Context, what string, o Options) (Report, error) {
	has := func(pattern string) bool {
		found, err := filepath.Glob(filepath.Join(what, pattern))
		return err == nil && len(found) > 0
	}
	switch {
	case strings.Contains(what, "://"):
		return verifyArchives(ctx, what, o)
	case has(snapshot.ManifestName), has("marker.manifest.*"):
		return VerifyStateCopy(ctx, what), nil
	case has(filepath.Join("*", "*", "about.json")), has(filepath.Join("*", "*", "backups")):
		abs, err := filepath.Abs(what)
		if err != nil {
			return Report{}, err
		}
		return verifyArchives(ctx, "file://"+abs, o)
	}
	return verifyDir(ctx, what, o)
}

// VerifyStateCopy checks a checkpoint, a snapshot or a bare state.
func VerifyStateCopy(ctx context.Context, dir string) Report {
	g := GroupReport{Group: filepath.Base(dir)}
	verifyStateCopy(ctx, &g, dir)
	return newReport(dir, g)
}

// reportBytes reports the progress of the check of a state.
func (o Options) reportBytes(done, total int64) {
	if o.Progress != nil {
		o.Progress(archive.Progress{Bytes: done, Total: total})
	}
}
