package archive

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"slices"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/internal/base/durable"
	"repld/wal"
)

// unarchivedName is the name of a file of [Unarchived]: the LSN and epoch before its frames.
const unarchivedName = "%020d-%010d"

// Unarchived is a local folder with the frames that a restore has taken from a surviving node. They
// lie between the parent generation and the start of the restored log, so the new generation has to
// archive them. Each file holds consecutive frames, like a chunk.
type Unarchived struct {
	FS  vfs.FS
	Dir string
}

// Add durably stores frames that follow a position. They replace any that an interrupted restore
// has stored after it.
func (u Unarchived) Add(after wal.Position, frames []*wal.Frame) error {
	if err := durable.MakeDir(u.FS, u.Dir); err != nil {
		return err
	}
	starts, err := u.list()
	for _, start := range starts {
		if start.LSN > after.LSN {
			err = errors.Join(err, u.FS.Remove(u.path(start)))
		}
	}
	if err != nil {
		return err
	}
	var content []byte
	for _, f := range frames {
		content = append(content, f.Bytes...)
	}
	return durable.ReplaceFile(u.FS, u.path(after), content)
}

func (u Unarchived) path(start wal.Position) string {
	return u.FS.PathJoin(u.Dir, fmt.Sprintf(unarchivedName, start.LSN, start.Epoch))
}

// list returns the position before each file, without its hash, in order.
func (u Unarchived) list() (starts []wal.Position, err error) {
	names, err := u.FS.List(u.Dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	slices.Sort(names)
	for _, name := range names {
		var p wal.Position
		_, _ = fmt.Sscanf(name, "%d-%d", &p.LSN, &p.Epoch) // checked below
		if u.FS.PathBase(u.path(p)) == name {
			starts = append(starts, p)
		}
	}
	return starts, err
}

// walk calls fn with the intact frames up to end of each file, and the position before them.
func (u Unarchived) walk(end wal.LSN, fn func(wal.Position, []*wal.Frame) error) error {
	starts, err := u.list()
	for _, start := range starts {
		content, err := durable.ReadFile(u.FS, u.path(start), 2*ChunkBytes+wal.MaxFrameBytes)
		if err != nil {
			return err
		}
		var frames []*wal.Frame
		for r := bytes.NewReader(content); ; {
			f, err := wal.ReadFrame(r, wal.MaxFrameBytes)
			if err != nil || f.Last() > end {
				break
			}
			frames = append(frames, f)
		}
		if len(frames) == 0 {
			continue
		}
		start.Hash = frames[0].Prev
		if err := fn(start, frames); err != nil {
			return err
		}
	}
	return err
}

// Each calls fn with the intact frames, in order.
func (u Unarchived) Each(fn func(*wal.Frame) error) error {
	return u.walk(math.MaxUint64, func(_ wal.Position, frames []*wal.Frame) error {
		for _, f := range frames {
			if err := fn(f); err != nil {
				return err
			}
		}
		return nil
	})
}

// Start returns the position from which the frames lead to end. If they are missing or damaged,
// that is end itself.
func (u Unarchived) Start(end wal.Position) (wal.Position, error) {
	var start, reached wal.Position
	err := u.walk(end.LSN, func(after wal.Position, frames []*wal.Frame) error {
		if after != reached {
			start = after
		}
		reached = frames[len(frames)-1].End()
		return nil
	})
	if err != nil || reached != end {
		return end, err
	}
	return start, nil
}

// Upload archives the frames between two LSNs.
func (u Unarchived) Upload(ctx context.Context, a *Archive, start, end wal.LSN) error {
	return u.walk(end, func(after wal.Position, frames []*wal.Frame) (err error) {
		if after.LSN >= start {
			_, err = a.PutFrames(ctx, frames)
		}
		return err
	})
}
