package archive

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sort"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/wal"
)

// Log is the archived log of one history, as it was listed: the chunks of its generation, and those
// of its ancestors up to each fork. The zero value has no frames.
type Log struct {
	archive *Archive
	chunks  []Chunk
	parts   []logPart // the history's own generation first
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

// Start returns the first position from which the log has no gap. Its epoch is not known.
func (l Log) Start() wal.Position { return l.startOf(l.lastStretch(), 0) }

// Gap returns the last LSN before [Log.Start] if the log has earlier chunks, and otherwise 0.
func (l Log) Gap() wal.LSN {
	start := l.Start().LSN
	if slices.ContainsFunc(l.chunks, func(c Chunk) bool { return c.End.LSN < start }) {
		return start
	}
	return 0
}

// Generation returns that of the log's history.
func (l Log) Generation() int { return l.archive.Generation() }

// lastStretch returns the chunks after the last gap.
func (l Log) lastStretch() []ReplayStep {
	path, _ := traceReplayPath(l.chunks, wal.Position{}, 0) // the error is that gap
	return path
}

func (l Log) startOf(path []ReplayStep, step int) wal.Position {
	if len(path) == 0 {
		return l.End()
	}
	return wal.Position{LSN: path[step].First - 1, Hash: path[step].Prev}
}

// Seek is like [Log.Start], but leaves out chunks whose records all precede lsn, or were written
// before since. Either may be zero.
func (l Log) Seek(ctx context.Context, lsn wal.LSN, since time.Time) wal.Position {
	path := l.lastStretch()
	later := sort.Search(len(path), func(i int) bool {
		if path[i].First <= lsn || since.IsZero() {
			return path[i].First > lsn
		}
		// A walk reports a chunk that cannot be read.
		f, _ := l.archive.findFrame(ctx, path[i].Chunk, func(*wal.Frame) bool { return true })
		return f == nil || !f.Time.Before(since)
	})
	return l.startOf(path, max(later-1, 0))
}

// CheckFrom returns [ErrGap] unless the listed chunks lead from a position to the end.
func (l Log) CheckFrom(ctx context.Context, from wal.Position) error {
	_, err := l.pathFrom(ctx, from)
	return err
}

func (l Log) pathFrom(ctx context.Context, from wal.Position) ([]ReplayStep, error) {
	path, err := l.archive.VerifiedReplayPath(ctx, l.chunks, from, 0, 0)
	if end := l.End(); err == nil && end.Ahead(from) && PathEnd(path, from) < end.LSN {
		return nil, fmt.Errorf("%w: no archived chunk ends at %s", ErrGap, end)
	}
	return path, err
}

// Walk calls fn for each frame after from. It returns nil if fn returns [ErrStop].
func (l Log) Walk(ctx context.Context, from wal.Position, fn func(*wal.Frame) error) error {
	if from.Epoch == 0 && from.LSN == l.End().LSN { // the start of a log without chunks
		return nil
	}
	path, err := l.pathFrom(ctx, from)
	if err != nil {
		return err
	}
	return l.archive.WalkFrames(ctx, path, from, fn)
}

// Frames calls fn with the frames of a log that follow from, in order. It returns nil if fn returns
// [ErrStop], and an error if the log has later records that do not continue from.
type Frames func(from wal.Position, fn func(*wal.Frame) error) error

// FramesInDir returns the frames of the log in a directory. Its node may be running.
func FramesInDir(files vfs.FS, dir string) Frames {
	return func(from wal.Position, fn func(*wal.Frame) error) error {
		trimmed := func() error { return fmt.Errorf("%w: LSN %d", wal.ErrTrimmed, from.LSN+1) }
		report, err := wal.Verify(files, dir, wal.VerifyOptions{After: from.LSN, OnFrame: func(f *wal.Frame) error {
			switch {
			case f.First > from.LSN+1:
				return trimmed()
			case f.Prev != from.Hash:
				return fmt.Errorf("%w: the log in %s does not continue %s", ErrHistory, dir, from)
			}
			from = f.End()
			return fn(f)
		}})
		switch {
		case errors.Is(err, errStop):
			return nil
		case err == nil && report.End.LSN > from.LSN:
			return trimmed()
		}
		return err
	}
}

// Walk lists the log of this generation's history, and calls [Log.Walk].
func (a *Archive) Walk(ctx context.Context, from wal.Position, fn func(*wal.Frame) error) error {
	return Reader{List: a.Log}.Walk(ctx, from, fn)
}

// Reader reads the log of a history from the archive, and its end from a node.
type Reader struct {
	// List lists the archived log. It is called again if the node trims its log meanwhile.
	List func(context.Context) (Log, error)
	// Local reads the log of the node. It returns [wal.ErrTrimmed] if that begins later. It
	// may be nil.
	Local Frames
}

// Walk calls fn for each frame after from. It returns nil if fn returns [ErrStop], and
// [wal.ErrTrimmed] if neither the archive nor the node has the next frame.
func (r Reader) Walk(ctx context.Context, from wal.Position, fn func(*wal.Frame) error) error {
	var stopped error
	step := func(f *wal.Frame) error {
		from = f.End()
		stopped = fn(f)
		return stopped
	}
	for {
		before := from
		l, archiveErr := r.List(ctx)
		if archiveErr == nil {
			archiveErr = l.Walk(ctx, from, step)
		}
		if stopped != nil || ctx.Err() != nil || r.Local == nil {
			return archiveErr
		}
		err := r.Local(from, step)
		switch {
		case !errors.Is(err, wal.ErrTrimmed):
			return err
		case from != before:
		case archiveErr != nil:
			return fmt.Errorf("%w, and the archive does not supply it: %w", err, archiveErr)
		default:
			return err
		}
	}
}
