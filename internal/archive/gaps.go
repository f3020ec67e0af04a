package archive

import (
	"context"
	"fmt"
	"slices"

	"repld/wal"
)

func errNoChunk(end wal.Position) error {
	return fmt.Errorf("%w: no archived chunk ends at LSN %d, hash %s", ErrGap, end.LSN, end.Hash)
}

// splitAtGaps is like [ReplayPath], but returns each part of the log between its gaps. The first
// part is empty if a gap follows from. The only error is [ErrHistory].
func splitAtGaps(chunks []Chunk, from wal.Position, epoch wal.Epoch) (parts [][]ReplayStep, _ error) {
	for {
		path, err := traceReplayPath(chunks, from, epoch)
		parts = slices.Insert(parts, 0, path)
		if err == nil || len(path) == 0 {
			return parts, err
		}
		chunks = slices.DeleteFunc(slices.Clone(chunks), func(c Chunk) bool {
			return c.End.LSN >= path[0].First || c.End.Epoch > path[0].End.Epoch
		})
	}
}

// EndBeforeGap returns how far the log after from leads without a gap.
func EndBeforeGap(chunks []Chunk, from wal.Position, epoch wal.Epoch) wal.Position {
	parts, _ := splitAtGaps(chunks, from, epoch) // another history leads nowhere
	return lastChunkEnd(parts[0], from)
}

// pathTo is like [ReplayPath], but if to is not 0, the path may end at a gap after that LSN. Each
// later gap must have the same epoch on both sides, because one epoch has only one history (R2).
// Otherwise the records before it may have been discarded.
func (a *Archive) pathTo(
	ctx context.Context, chunks []Chunk, from wal.Position, to wal.LSN, epoch wal.Epoch,
) ([]ReplayStep, error) {
	if to == 0 {
		return ReplayPath(chunks, from, epoch)
	}
	parts, err := splitAtGaps(chunks, from, epoch)
	if err != nil {
		return nil, err
	}
	for i, part := range parts[1:] {
		gap := errNoChunk(part[0].start())
		before := lastChunkEnd(parts[i], from)
		if before.LSN < to {
			return nil, fmt.Errorf("%w; the records before the gap end at LSN %d", gap, before.LSN)
		}
		// A chunk of which the path has only a part may be of a discarded branch.
		whole := part[slices.IndexFunc(part, func(s ReplayStep) bool { return s.To == s.End.LSN })]
		if whole.End.Epoch == before.Epoch {
			continue
		}
		f, err := a.firstFrame(ctx, whole.Chunk)
		if err != nil {
			return nil, err
		}
		if f == nil || f.Epoch != before.Epoch {
			return nil, fmt.Errorf("%w; before the gap the archive has epoch %d up to LSN %d, but epoch %d "+
				"may have discarded those records: use --epoch %[2]d to restore them anyway",
				gap, before.Epoch, before.LSN, whole.End.Epoch)
		}
	}
	return parts[0], nil
}

// firstFrame returns the first frame of c, or nil if it cannot be read.
func (a *Archive) firstFrame(ctx context.Context, c Chunk) (*wal.Frame, error) {
	return a.findFrame(ctx, c, func(*wal.Frame) bool { return true })
}
