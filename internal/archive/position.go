package archive

import (
	"context"
	"fmt"
	"time"

	"repld/wal"
)

// Shortcut returns the replay path for a reader that has the state at a position, and so need not
// fetch the backup b, from which path leads to its target. epoch is that of
// [Archive.VerifiedReplayPath]. It also returns when the position was written.
//
// It returns an error unless both paths have the same end, and the new one is less to read.
func (a *Archive) Shortcut(
	ctx context.Context, b Base, path []ReplayStep, at wal.Position, epoch wal.Epoch,
) (_ []ReplayStep, written time.Time, _ error) {
	if at == b.Position {
		return path, b.RecoveryTime(), nil
	}
	short, err := a.VerifiedReplayPath(ctx, b.Chunks, at, PathEnd(path, b.Position), epoch)
	switch {
	case err != nil:
		return nil, written, err
	case lastChunkEnd(short, at) != lastChunkEnd(path, b.Position):
		return nil, written, fmt.Errorf("%w: the archived log does not have %s", ErrHistory, at)
	case pathBytes(short) > pathBytes(path)+b.TotalSize():
		return nil, written, fmt.Errorf("%w: the log after %s is larger than a backup", ErrUnusable, at)
	}
	written, err = a.TimeOf(ctx, b.Chunks, at)
	return short, written, err
}

func lastChunkEnd(path []ReplayStep, from wal.Position) wal.Position {
	if len(path) == 0 {
		return from
	}
	return path[len(path)-1].End
}

func pathBytes(path []ReplayStep) (total int64) {
	for _, step := range path {
		total += step.Size
	}
	return total
}

// TimeOf returns the time of the frame that ends at a position.
func (a *Archive) TimeOf(ctx context.Context, chunks []Chunk, at wal.Position) (time.Time, error) {
	for _, c := range chunks {
		if at.LSN < c.First || at.LSN > c.End.LSN {
			continue
		}
		f, err := a.findFrame(ctx, c, func(f *wal.Frame) bool { return f.End() == at })
		if err != nil {
			return time.Time{}, err
		}
		if f != nil {
			return f.Time, nil
		}
	}
	return time.Time{}, fmt.Errorf("%w: no archived frame ends at %s", ErrGap, at)
}
