package restore

import (
	"context"
	"fmt"
	"slices"
	"time"

	"repld/internal/archive"
	"repld/wal"
)

// walkToTime is like [archive.Archive.WalkFrames], for the frames written by ToTime. Frames that
// turn out to have been dated too late are read twice, because they may not fit in memory.
func (r *restorer) walkToTime(ctx context.Context, path []archive.ReplayStep, from wal.Position, fn func(*wal.Frame) error) error {
	target := archive.TimeTarget{Time: r.ToTime, Reached: r.backupTime}
	var kept wal.LSN // the last record that is known to be written by the target
	for {
		again := false
		err := r.Archive.WalkFrames(ctx, path, from, func(f *wal.Frame) error {
			if f.Last() > kept {
				place := target.Place(f)
				r.passedTarget = place != archive.ByTarget
				if place == archive.DatedAfterTarget {
					return nil
				}
				if place == archive.AfterTarget {
					return archive.ErrStop
				}
				kept = f.Last()
			}
			if f.First > from.LSN+1 {
				again = true
				return archive.ErrStop
			}
			from = f.End()
			return fn(f)
		})
		if err != nil && r.passedTarget && ctx.Err() == nil {
			r.Progress("ignoring the unreadable log after the target: "+err.Error(), 0)
			err, again = nil, false
		}
		if err != nil {
			return err
		}
		if !again {
			break
		}
		path = path[slices.IndexFunc(path, func(s archive.ReplayStep) bool { return s.To > from.LSN }):]
	}
	if err := target.Check(time.Now()); err != nil {
		return fmt.Errorf("%w; %s", err, archive.RemedyWrongTimes)
	}
	return nil
}
