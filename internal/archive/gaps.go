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

// splitAtGaps is the rule for which chunks form a history. It is like [ReplayPath], but returns
// each part of the log between its gaps. The first part is empty if a gap follows from.
//
// A discarded branch can have the LSNs of a gap, and its names do not show that. So where the path
// leaves a chunk early for another epoch, leadsTo must confirm that the chunk has that position.
func splitAtGaps(
	chunks []Chunk, from wal.Position, epoch wal.Epoch, leadsTo func(Chunk, wal.Position) bool,
) (parts [][]ReplayStep, _ error) {
	for {
		path, err := ReplayPath(chunks, from, epoch)
		for i := len(path) - 1; i > 0; i-- {
			left, next := path[i-1], path[i]
			if left.To < left.End.LSN && left.End.Epoch != next.End.Epoch && !leadsTo(left.Chunk, next.start()) {
				path, err = path[i:], ErrGap
				break
			}
		}
		parts = slices.Insert(parts, 0, path)
		if err == nil || len(path) == 0 {
			return parts, err
		}
		chunks = slices.DeleteFunc(slices.Clone(chunks), func(c Chunk) bool {
			return c.End.LSN >= path[0].First || c.End.Epoch > path[0].End.Epoch
		})
	}
}

// parts calls [splitAtGaps]. A chunk that cannot be read is left for its reader to report.
func (a *Archive) parts(ctx context.Context, chunks []Chunk, from wal.Position, epoch wal.Epoch) ([][]ReplayStep, error) {
	return splitAtGaps(chunks, from, epoch, func(c Chunk, to wal.Position) bool {
		f, _ := a.findFrame(ctx, c, func(f *wal.Frame) bool { return f.Last() >= to.LSN })
		return f == nil || f.End().Hash == to.Hash
	})
}

// EndBeforeGap returns how far the log after from leads without a gap.
func (a *Archive) EndBeforeGap(ctx context.Context, chunks []Chunk, from wal.Position, epoch wal.Epoch) wal.Position {
	parts, _ := a.parts(ctx, chunks, from, epoch) // another history leads nowhere
	return lastChunkEnd(parts[0], from)
}

// pathTo is like [ReplayPath], but if to is not 0, the path may end at a gap after that LSN. Each
// later gap must have the same epoch on both sides, because one epoch has only one history (R2).
// Otherwise the records before it may have been discarded.
func (a *Archive) pathTo(
	ctx context.Context, chunks []Chunk, from wal.Position, to wal.LSN, epoch wal.Epoch,
) ([]ReplayStep, error) {
	parts, err := a.parts(ctx, chunks, from, epoch)
	if err != nil && (to != 0 || len(parts) == 1) {
		return nil, err
	}
	for i, part := range parts[1:] {
		gap := errNoChunk(part[0].start())
		before := lastChunkEnd(parts[i], from)
		if to == 0 || before.LSN < to {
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
