package archive

import (
	"context"
	"errors"
	"fmt"
	"sort"

	"repld/wal"
)

// Frames calls fn with the frames of a log that follow from, in order. It returns nil if fn returns
// [ErrStop], and an error if the log has later records that do not continue from.
type Frames func(from wal.Position, fn func(*wal.Frame) error) error

// ErrStop is returned by a callback to end an iteration early.
var ErrStop = errors.New("stop")

// MissingError means that a log cannot supply the next frame, but has later ones.
type MissingError struct {
	Next  wal.Position // the log continues after this; its epoch may be unknown
	Cause error
}

func (e *MissingError) Error() string { return e.Cause.Error() }
func (e *MissingError) Unwrap() error { return e.Cause }

// Trimmed returns the error for a reader at from of a log that begins after start.
func Trimmed(from, start wal.Position) error {
	return &MissingError{start, fmt.Errorf("%w: LSN %d", wal.ErrTrimmed, from.LSN+1)}
}

// Checked makes read keep the contract of [Frames], and end with ctx. It verifies the hash chain,
// and returns [ErrHistory] for a frame that does not continue it. read may begin before from, and
// must return the first error of fn.
func Checked(ctx context.Context, read Frames) Frames {
	return func(at wal.Position, fn func(*wal.Frame) error) error {
		err := read(at, func(f *wal.Frame) error {
			switch {
			case ctx.Err() != nil:
				return context.Cause(ctx)
			case f.Last() <= at.LSN:
				return nil
			case f.First > at.LSN+1:
				return Trimmed(at, wal.Position{LSN: f.First - 1, Hash: f.Prev})
			case f.First <= at.LSN || f.Prev != at.Hash:
				return fmt.Errorf("%w: the frame of LSN %d does not continue %s", ErrHistory, f.First, at)
			}
			at = f.End()
			return fn(f)
		})
		if errors.Is(err, ErrStop) {
			return nil
		}
		return err
	}
}

// Frames returns the frames of a path. At a gap, or a chunk that will not become readable, they
// end with a [MissingError].
func (a *Archive) Frames(ctx context.Context, path []ReplayStep) Frames {
	return Checked(ctx, func(from wal.Position, fn func(*wal.Frame) error) error {
		at := from.LSN
		for i := sort.Search(len(path), func(i int) bool { return path[i].To > at }); i < len(path); i++ {
			switch start := path[i].start(); {
			case start.LSN > at && i > 0 && path[i-1].End.Epoch != path[i].End.Epoch:
				return &MissingError{start, fmt.Errorf("%w; a promotion may have discarded earlier records", errNoChunk(start))}
			case start.LSN > at:
				return &MissingError{start, errNoChunk(start)}
			}
			err := a.readStep(ctx, path[i], fn)
			if IsLasting(err) && !errors.Is(err, ErrHistory) && i+1 < len(path) {
				return &MissingError{path[i+1].start(), err}
			}
			if err != nil {
				return err
			}
			at = path[i].To
		}
		return nil
	})
}

var errStepEnd = errors.New("the rest of the chunk is not on the path")

func (a *Archive) readStep(ctx context.Context, s ReplayStep, fn func(*wal.Frame) error) error {
	err := a.ReadChunk(ctx, s.Chunk, func(f *wal.Frame) error {
		if f.First > s.To {
			return errStepEnd
		}
		return fn(f)
	})
	if errors.Is(err, errStepEnd) {
		return nil
	}
	return err
}
