package archive

import (
	"context"
	"fmt"
	"time"

	"repld/wal"
)

const chooseGeneration = "see replctl backup generations, and choose one with --generation"

// FutureSlack is how far the clock of a reader may be behind that of the log's writer.
const FutureSlack = time.Minute

// generationAt returns the generation whose history was serving at a time.
func (a *Archive) generationAt(ctx context.Context, at time.Time) (int, error) {
	newest, err := a.newestGeneration(ctx)
	if err != nil || newest == 1 || at.IsZero() {
		return newest, err
	}
	for n := newest; ; n-- {
		began, err := a.generation(n).began(ctx)
		switch {
		case err != nil:
			return 0, fmt.Errorf("find the start of generation %d: %w", n, err)
		case began.IsZero():
			return 0, fmt.Errorf("the target time may be in generation %d of the archive, "+
				"which is empty; %s", n, chooseGeneration)
		case n == 1 || !began.After(at):
			return a.generation(n).compareNeighbors(ctx, at)
		case time.Until(began) > FutureSlack:
			return 0, fmt.Errorf("generation %d of the archive begins in the future, at %s, "+
				"so a clock was wrong; %s", n, began.Format(time.RFC3339), chooseGeneration)
		}
	}
}

// compareNeighbors returns the generation to read for a time at which this one had begun, and the
// next had not.
func (a *Archive) compareNeighbors(ctx context.Context, at time.Time) (int, error) {
	n := a.Generation()
	if n > 1 {
		last, err := a.generation(n - 1).lastWrite(ctx)
		if err != nil {
			return 0, err
		}
		if last.After(at) {
			return 0, fmt.Errorf("generations %d and %d of the archive both have the target time, "+
				"because a clock was wrong or former nodes kept serving; %s", n-1, n, chooseGeneration)
		}
	}
	next := a.generation(n + 1)
	if link, err := next.dependency(ctx); err != nil || link.Parent != n {
		return n, err
	}
	// The next one has the last writes of this history if its restore took them from a survivor.
	end, err := a.Latest(ctx)
	if err != nil {
		return 0, err
	}
	written, err := next.frameTime(ctx, end.LSN+1, func(f *wal.Frame) bool {
		return f.Prev == end.Hash
	})
	if !written.IsZero() && !written.After(at) {
		return n + 1, err
	}
	return n, err
}

func (a *Archive) lastWrite(ctx context.Context) (time.Time, error) {
	end, err := a.End(ctx)
	if err != nil {
		return time.Time{}, err
	}
	return a.frameTime(ctx, end.LSN, func(f *wal.Frame) bool { return f.End() == end })
}

// frameTime returns the time of a matching frame in the chunks that have lsn, or zero if none can
// be read.
func (a *Archive) frameTime(
	ctx context.Context, lsn wal.LSN, matches func(*wal.Frame) bool,
) (written time.Time, err error) {
	chunks, err := new(Tail).List(ctx, a, wal.Position{LSN: lsn}, nil)
	for _, c := range chunks {
		if c.First > lsn || c.End.LSN < lsn {
			continue
		}
		f, err := a.findFrame(ctx, c, matches)
		if err != nil {
			return written, err
		}
		if f != nil {
			return f.Time, nil
		}
	}
	return written, err
}

// began returns when the history of this generation began to serve. Without a link, it returns the
// earliest time that its objects show, or zero if it has none.
func (a *Archive) began(ctx context.Context) (earliest time.Time, err error) {
	if link, err := a.Link(ctx); err != nil || !link.Began.IsZero() {
		return link.Began, err
	}
	sources := []func(context.Context) (time.Time, error){a.created, a.firstWrite, a.firstBackup}
	for _, source := range sources {
		t, err := source(ctx)
		if err != nil && !IsLasting(err) {
			return earliest, err
		}
		if !t.IsZero() && (earliest.IsZero() || t.Before(earliest)) {
			earliest = t.UTC()
		}
	}
	return earliest, nil
}

func (a *Archive) created(ctx context.Context) (time.Time, error) {
	about, err := a.storedMetadata(ctx)
	return about.Created, err
}

// firstWrite returns the time at which an epoch starts in the oldest chunk. The frames before that
// may be restored ones, which keep their times.
func (a *Archive) firstWrite(ctx context.Context) (written time.Time, err error) {
	c, err := a.firstChunk(ctx)
	if err != nil || c.First == 0 {
		return written, err
	}
	f, err := a.findFrame(ctx, c, startsEpoch)
	if f != nil {
		written = f.Time
	}
	return written, err
}

func startsEpoch(f *wal.Frame) bool {
	return ErrStop == f.Each(func(r wal.Record) error {
		if r.Kind == wal.KindEpochStart {
			return ErrStop
		}
		return nil
	})
}

func (a *Archive) firstBackup(ctx context.Context) (time.Time, error) {
	names, _, err := a.listManifests(ctx)
	if err != nil || len(names) == 0 {
		return time.Time{}, err
	}
	b, err := a.readManifest(ctx, names[0])
	return b.Created, err
}
