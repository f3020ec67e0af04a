package recovery

import (
	"bufio"
	"cmp"
	"context"
	"fmt"
	"io"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/internal/archive"
	"repld/wal"
)

// FromLog returns the frames of an open log, up to the one with the LSN end.
func FromLog(ctx context.Context, log *wal.Log, end wal.LSN) archive.Frames {
	return archive.Checked(ctx, func(from wal.Position, fn func(*wal.Frame) error) error {
		if from.LSN >= end {
			return nil
		}
		r, err := log.NewReader(from.LSN)
		if err != nil {
			return err
		}
		defer r.Close()
		for r.Position().LSN < end {
			f, err := r.TryNext()
			if f == nil {
				return cmp.Or(err, fmt.Errorf("the log ends at LSN %d, not at %d", r.Position().LSN, end))
			}
			if err := fn(f); err != nil {
				return err
			}
		}
		return nil
	})
}

// FromStream returns the frames that a peer sends, which must lead to end. They can be read once.
func FromStream(ctx context.Context, r io.Reader, end wal.Position) archive.Frames {
	return archive.Checked(ctx, func(at wal.Position, fn func(*wal.Frame) error) error {
		for r := bufio.NewReader(r); at != end; {
			f, err := wal.ReadFrame(r, wal.MaxFrameBytes)
			if err != nil {
				return fmt.Errorf("after LSN %d: %w", at.LSN, err)
			}
			if err := fn(f); err != nil {
				return err
			}
			at = f.End()
		}
		return nil
	})
}

// FromDir returns the frames of the log in a directory. Its node may be running.
func FromDir(ctx context.Context, files vfs.FS, dir string) archive.Frames {
	return archive.Checked(ctx, func(at wal.Position, fn func(*wal.Frame) error) error {
		report, err := wal.Verify(files, dir, wal.VerifyOptions{After: at.LSN, OnFrame: func(f *wal.Frame) error {
			at = f.End()
			return fn(f)
		}})
		if err == nil && report.End.LSN > at.LSN {
			return archive.Trimmed(at, report.End)
		}
		return err
	})
}

// FromQuarantine returns the frames of the quarantined range in dir.
func FromQuarantine(ctx context.Context, files vfs.FS, dir string) archive.Frames {
	return archive.Checked(ctx, func(_ wal.Position, fn func(*wal.Frame) error) error {
		return wal.WalkDiverged(files, dir, fn)
	})
}

// FromArchive returns the frames of an archived log, which it lists each time that they are read.
func FromArchive(ctx context.Context, list func(context.Context) (archive.Log, error)) archive.Frames {
	return func(from wal.Position, fn func(*wal.Frame) error) error {
		log, err := list(ctx)
		if err != nil {
			return err
		}
		return log.Walk(ctx, from, fn)
	}
}

// UpTo returns the frames of log that have no record after the LSN end.
func UpTo(log archive.Frames, end wal.LSN) archive.Frames {
	return func(from wal.Position, fn func(*wal.Frame) error) error {
		return log(from, func(f *wal.Frame) error {
			if f.Last() > end {
				return archive.ErrStop
			}
			return fn(f)
		})
	}
}

// WithStallLimit returns the frames of read, and gives up if one takes longer than limit. It wraps
// the errors of read in failed. It reads on another goroutine, because a call to a file system that
// hangs cannot be canceled.
func WithStallLimit(
	ctx context.Context, limit time.Duration, failed error,
	read func(context.Context, wal.Position, func(*wal.Frame) error) error,
) archive.Frames {
	return archive.Checked(ctx, func(from wal.Position, fn func(*wal.Frame) error) error {
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		frames, done := make(chan *wal.Frame), make(chan error, 1)
		go func() { done <- read(ctx, from, sendTo(ctx, frames)) }()
		for stalled := time.NewTimer(limit); ; stalled.Reset(limit) {
			select {
			case f := <-frames:
				if err := fn(f); err != nil {
					return err
				}
			case err := <-done:
				if err == nil || ctx.Err() != nil {
					return context.Cause(ctx)
				}
				return fmt.Errorf("%w: %w", failed, err)
			case <-stalled.C:
				return fmt.Errorf("%w: no answer within %s", failed, limit)
			}
		}
	})
}

func sendTo[T any](ctx context.Context, out chan<- T) func(T) error {
	return func(value T) error {
		select {
		case out <- value:
			return nil
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}
