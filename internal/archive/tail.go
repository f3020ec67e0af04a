package archive

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"

	"repld/internal/base/maxprocs"
	"repld/wal"
)

const (
	// tailMargin is how many chunks that start at or before a position a [Tail] lists. One is not
	// enough, because the chunks of two writers can overlap.
	tailMargin = 8
	// tailStep is the number of LSNs that a Tail first looks back, and the factor by which it
	// widens that range.
	tailStep = 16
)

// Tail lists the end of the archived log, at a cost that does not depend on how long the log is.
// It remembers where to begin, so it is cheapest for a position that advances. The zero value is
// ready for use.
type Tail struct {
	from wal.LSN // first LSN of the oldest chunk that the last listing needed; 0 if unknown
}

// List returns, in the order of [Archive.Chunks], the chunks after at and a few before it. If the
// log has branched off earlier in a later epoch than that of at, it begins there.
func (t *Tail) List(ctx context.Context, a *Archive, at wal.Position, branches []Branch) ([]Chunk, error) {
	lsn := at.LSN
	for _, b := range branches {
		if b.Epoch > at.Epoch {
			lsn = min(lsn, b.LSN)
		}
	}
	var all []Chunk
	width, from, below := wal.LSN(tailStep), t.from, wal.LSN(math.MaxUint64)
	if from == 0 || from > lsn {
		from = lsn - min(lsn, width)
	}
	for {
		older, err := a.chunksBetween(ctx, from, below)
		if err != nil {
			return nil, err
		}
		all = append(older, all...)
		before := len(all)
		if i := slices.IndexFunc(all, func(c Chunk) bool { return c.First > lsn }); i >= 0 {
			before = i
		}
		switch {
		case before >= tailMargin:
			t.from = all[before-tailMargin].First
			return all, nil
		case from <= 1:
			t.from = 1
			return all, nil
		}
		width = min(width, math.MaxUint64/tailStep) * tailStep
		from, below = from-min(from, width), from
	}
}

// Rewind makes the next call of [Tail.List] begin at the start of the log.
func (t *Tail) Rewind() { t.from = 1 }

// Unlisted returns an LSN up to which the last call of [Tail.List] may have left out chunks.
func (t *Tail) Unlisted() wal.LSN { return max(t.from, 1) - 1 }

// ChunksAt lists the chunks whose first record has the given LSN.
func (a *Archive) ChunksAt(ctx context.Context, first wal.LSN) ([]Chunk, error) {
	return a.listChunks(ctx, chunkPrefix(first), "", func(Chunk) bool { return true })
}

// HasLost reports whether a chunk is missing, and no backup has its records. Otherwise it may have
// expired.
func (a *Archive) HasLost(ctx context.Context, c Chunk) (bool, error) {
	if _, err := a.store.Stat(ctx, a.objectKey(c.name())); !errors.Is(err, ErrNotFound) {
		return false, err
	}
	backups, err := a.Backups(ctx)
	if err != nil && !SkipsBackups(err) {
		return false, err
	}
	return !slices.ContainsFunc(backups, func(b Backup) bool { return !c.End.Ahead(b.Position) }), nil
}

// HasChunks reports whether any log is archived.
func (a *Archive) HasChunks(ctx context.Context) (bool, error) {
	first, err := a.firstChunk(ctx)
	return first.First != 0, err
}

// firstChunk returns the chunk with the lowest LSN, or zero.
func (a *Archive) firstChunk(ctx context.Context) (first Chunk, err error) {
	_, err = a.listChunks(ctx, "log/", "", func(c Chunk) bool {
		first = c
		return false
	})
	return first, err
}

// Chunks lists the whole archived log by first LSN, then by epoch.
func (a *Archive) Chunks(ctx context.Context) ([]Chunk, error) {
	return a.chunksBetween(ctx, 0, math.MaxUint64)
}

// End returns the last archived position of the newest epoch, or zero if there is no log.
func (a *Archive) End(ctx context.Context) (end wal.Position, err error) {
	chunks, err := a.Chunks(ctx)
	for _, c := range chunks {
		if c.End.Epoch > end.Epoch || c.End.Epoch == end.Epoch && c.End.LSN > end.LSN {
			end = c.End
		}
	}
	return end, err
}

// LogBytesAfter returns the stored size of the chunks that begin after a position.
func (a *Archive) LogBytesAfter(ctx context.Context, at wal.Position) (n int64, err error) {
	chunks, err := a.chunksBetween(ctx, at.LSN+1, math.MaxUint64)
	for _, c := range chunks {
		if c.End.Ahead(at) { // not on a discarded branch
			n += c.Size
		}
	}
	return n, err
}

// chunksBetween lists the chunks whose first LSN is at least from and less than below.
func (a *Archive) chunksBetween(ctx context.Context, from, below wal.LSN) ([]Chunk, error) {
	after := ""
	if from > 1 {
		after = chunkPrefix(from)
	}
	return a.listChunks(ctx, "log/", after, func(c Chunk) bool { return c.First < below })
}

func chunkPrefix(first wal.LSN) string { return fmt.Sprintf("log/%020d", first) }

// listChunks lists the chunks with a name prefix, from after on, as long as more accepts them.
func (a *Archive) listChunks(ctx context.Context, prefix, after string, more func(Chunk) bool) ([]Chunk, error) {
	defer maxprocs.BeginLong()() // a folder is read whole, and a week of log has 60,000 files
	var all []Chunk
	err := a.listAfter(ctx, prefix, after, func(name string, i ObjectInfo) error {
		c, err := parseChunk(name, i.Size)
		if err != nil {
			return err
		}
		c.cold = i.Cold
		if !more(c) {
			return ErrStop
		}
		all = append(all, c)
		return nil
	})
	slices.SortFunc(all, compareChunks)
	if errors.Is(err, ErrStop) {
		err = nil
	}
	return all, err
}

// Reaches reports whether the log or a backup has come as far as at. It lists only the end of the
// log, with tail.
func (a *Archive) Reaches(ctx context.Context, tail *Tail, at wal.Position) (bool, error) {
	chunks, err := tail.List(ctx, a, at, nil)
	if err != nil || slices.ContainsFunc(chunks, func(c Chunk) bool { return !at.Ahead(c.End) }) {
		return err == nil, err
	}
	backups, err := a.NewestBackups(ctx)
	return slices.ContainsFunc(backups, func(b Backup) bool { return !at.Ahead(b.Position) }), err
}
