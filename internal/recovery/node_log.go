package recovery

import (
	"context"
	"errors"
	"sort"
	"time"

	"repld/internal/archive"
	"repld/wal"
)

// NodeLog is the history of a running node: its log, and its archive for what that no longer has.
type NodeLog struct {
	Local    *wal.Log
	Archived func(context.Context) (archive.Log, error) // nil without an archive
}

// Frames returns the history up to the frame with the LSN end.
func (l NodeLog) Frames(ctx context.Context, end wal.LSN) archive.Frames {
	if l.Archived == nil {
		return l.local(ctx, end)
	}
	archived := FromArchive(ctx, func(ctx context.Context) (archive.Log, error) {
		log, err := l.Archived(ctx)
		return log.Needing(end), err
	})
	return Join(l.sources(ctx, archived, end)...)
}

// sources returns the archive up to the start of the local log, and then that log. The archive may
// still end with records that the node has discarded.
func (l NodeLog) sources(ctx context.Context, archived archive.Frames, end wal.LSN) []archive.Frames {
	isTrimmed := func(after wal.LSN) bool { return after < min(end, l.Local.Start().LSN) }
	trimmed := func(from wal.Position, fn func(*wal.Frame) error) error {
		if !isTrimmed(from.LSN) {
			return nil
		}
		return archived(from, func(f *wal.Frame) error {
			if err := fn(f); err != nil || isTrimmed(f.Last()) {
				return err
			}
			return archive.ErrStop
		})
	}
	return []archive.Frames{trimmed, l.local(ctx, end)}
}

// local returns the node's own log, whose start can overtake a reader.
func (l NodeLog) local(ctx context.Context, end wal.LSN) archive.Frames {
	return func(at wal.Position, fn func(*wal.Frame) error) error {
		err := FromLog(ctx, l.Local, end)(at, func(f *wal.Frame) error {
			at = f.End()
			return fn(f)
		})
		if start := l.Local.Start(); errors.Is(err, wal.ErrTrimmed) && at.LSN < start.LSN {
			return archive.Trimmed(at, start)
		}
		return err
	}
}

// Seek returns the arguments of a [Scan] up to the LSN end. It may leave out the frames up to the
// LSN after, and all but the last of those that were written before since. Either may be zero.
func (l NodeLog) Seek(
	ctx context.Context, after wal.LSN, since time.Time, end wal.LSN,
) (start wal.Position, _ []archive.Frames, err error) {
	first := l.Local.Start().LSN
	older := wal.LSN(sort.Search(int(max(end, first)-first), func(i int) bool {
		written, err := l.Local.TimeOf(first + 1 + wal.LSN(i))
		return err != nil || !written.Before(since) // a scan reports the error
	}))
	if older > 0 {
		after = max(after, first+older-1)
	}
	if after >= first || l.Archived == nil {
		start, err = l.Local.PositionAt(max(min(after, end), first))
		if errors.Is(err, wal.ErrTrimmed) && l.Local.Start().LSN > first {
			return l.Seek(ctx, after, since, end)
		}
		return start, []archive.Frames{l.Frames(ctx, end)}, err
	}
	log, err := l.Archived(ctx)
	if err != nil {
		return start, nil, err
	}
	start, archived, err := log.Seek(ctx, 0, after+1, since)
	if start.LSN > first {
		start = l.Local.Start()
	}
	return start, l.sources(ctx, archived, end), err
}
