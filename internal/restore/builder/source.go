package builder

import (
	"context"
	"errors"
	"fmt"

	"repld/internal/archive"
)

// OpenSource opens the archive that o is to be restored from. Unless source names a generation, it
// selects the one that was serving at o.ToTime. Reads wait for the end of an outage, and report
// that to o.Progress.
func OpenSource(ctx context.Context, o Options, source archive.Options) (*archive.Archive, error) {
	source.At = o.ToTime
	source.OnWait = func(message string) {
		if o.Progress != nil {
			o.Progress(message, 0)
		}
	}
	return archive.Open(ctx, source)
}

// adviseEarlierGeneration names the way out if nothing in a later generation leads to the target.
func (r *restorer) adviseEarlierGeneration(ctx context.Context) string {
	if link, _ := r.Archive.Link(ctx); link.Parent != 0 { // the other advice is also true
		return fmt.Sprintf("for the last state that an earlier generation shares, use --group %s "+
			"--generation %d --epoch %d --to-lsn %d, which gives up all later writes",
			r.Group, link.Parent, link.Fork.Epoch, link.Fork.LSN)
	}
	return fmt.Sprintf("for a point before the group's last restore, use --group %s "+
		"--generation %d, which gives up all writes since that restore",
		r.Group, r.Archive.Generation()-1)
}

// Prepare opens the archive of a group, and checks its directory.
func Prepare(ctx context.Context, o *Options, source archive.Options) (err error) {
	if o.Archive, err = OpenSource(ctx, *o, source); errors.Is(err, archive.ErrNotFound) {
		return fmt.Errorf("%w: %w", ErrNothingArchived, err)
	} else if err != nil {
		return err
	}
	return CheckDir(*o)
}
