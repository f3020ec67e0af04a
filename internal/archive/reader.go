package archive

import (
	"context"
	"fmt"
	"slices"
	"sort"
	"time"

	"repld/wal"
)

// Log is the archived log of one history, as it was listed: the chunks of its generation, and those
// of its ancestors up to each fork. The zero value has no frames.
type Log struct {
	archive *Archive
	chunks  []Chunk
	parts   []logPart // the history's own generation first
	needed  wal.LSN   // see [Log.Needing]
}

// logPart says how far a [Log] follows a generation.
type logPart struct {
	generation int
	end        wal.Position
}

// Log lists the log of this generation's history.
func (a *Archive) Log(ctx context.Context) (Log, error) {
	return logListing{}.of(ctx, a)
}

// logListing holds the logs that have been listed, by generation.
type logListing map[int]Log

func (all logListing) of(ctx context.Context, a *Archive) (Log, error) {
	if l, listed := all[a.Generation()]; listed {
		return l, nil
	}
	link, err := a.Link(ctx)
	if err != nil {
		return Log{}, err
	}
	l, err := all.linked(ctx, a, link)
	all[a.Generation()] = l
	return l, err
}

// linked lists the log of a generation that has the given link.
func (all logListing) linked(ctx context.Context, a *Archive, link Link) (Log, error) {
	l := Log{archive: a}
	if link.Parent != 0 {
		parent, err := all.of(ctx, a.generation(link.Parent))
		if err == nil {
			l.chunks, err = a.chunksUpTo(ctx, parent.chunks, link.Fork)
		}
		if err != nil {
			return l, fmt.Errorf("generation %d: %w", link.Parent, err)
		}
		l.parts = slices.Clone(parent.parts)
		l.parts[0].end = link.Fork
	}
	own, err := a.undeletedChunks(ctx)
	end := link.Fork
	for _, c := range own {
		if c.End.Ahead(end) {
			end = c.End
		}
	}
	l.chunks = append(l.chunks, own...)
	l.parts = slices.Insert(l.parts, 0, logPart{a.Generation(), end})
	return l, err
}

// End returns the last position of the log.
func (l Log) End() wal.Position {
	if l.parts == nil {
		return wal.Position{}
	}
	return l.parts[0].end
}

// Generation returns that of the log's history.
func (l Log) Generation() int { return l.archive.Generation() }

// Seek returns the log for a search, with the parts before its gaps, up to the end of epoch if that
// is not 0. start leaves out chunks whose records all precede lsn, or were written before since.
// Either may be zero. The epoch of start is not known.
func (l Log) Seek(
	ctx context.Context, epoch wal.Epoch, lsn wal.LSN, since time.Time,
) (start wal.Position, _ Frames, _ error) {
	parts, _ := l.archive.parts(ctx, l.chunks, start, epoch) // every history begins at zero
	path, err := l.archive.addEndOfEpoch(ctx, l.chunks, slices.Concat(parts...), start, epoch)
	later := sort.Search(len(path), func(i int) bool {
		if path[i].First <= lsn || since.IsZero() {
			return path[i].First > lsn
		}
		f, _ := l.archive.firstFrame(ctx, path[i].Chunk) // a walk reports the error
		return f == nil || !f.Time.Before(since)
	})
	if start = l.End(); len(path) > 0 {
		start = path[max(later-1, 0)].start()
	}
	return start, func(from wal.Position, fn func(*wal.Frame) error) error {
		if epoch != 0 || from.LSN < PathEnd(path, from) {
			return l.archive.Frames(ctx, path)(from, fn)
		}
		longer, err := l.archive.Log(ctx) // the search may have taken hours
		if err != nil {
			return err
		}
		return longer.Walk(ctx, from, fn)
	}, err
}

// Needing returns the log for a reader that stops at lsn. It may end at a gap after that.
func (l Log) Needing(lsn wal.LSN) Log {
	l.needed = lsn
	return l
}

// CheckFrom returns [ErrGap] unless the listed chunks lead from a position to the end.
func (l Log) CheckFrom(ctx context.Context, from wal.Position) error {
	_, err := l.pathFrom(ctx, from)
	return err
}

func (l Log) pathFrom(ctx context.Context, from wal.Position) ([]ReplayStep, error) {
	path, err := l.archive.VerifiedReplayPath(ctx, l.chunks, from, l.needed, 0)
	suffices := l.needed != 0 && PathEnd(path, from) >= l.needed
	if end := l.End(); err == nil && !suffices && end.Ahead(from) && PathEnd(path, from) < end.LSN {
		return nil, fmt.Errorf("%w: no archived chunk ends at %s", ErrGap, end)
	}
	return path, err
}

// Walk calls fn for each frame after from. It returns nil if fn returns [ErrStop].
func (l Log) Walk(ctx context.Context, from wal.Position, fn func(*wal.Frame) error) error {
	if from.Epoch == 0 && from.LSN >= l.End().LSN { // a search does not know the epoch
		return nil
	}
	path, err := l.pathFrom(ctx, from)
	if err != nil {
		return err
	}
	return l.archive.Frames(ctx, path)(from, fn)
}
