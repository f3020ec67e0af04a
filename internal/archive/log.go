package archive

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"repld/wal"
)

// Chunk is one object of the archived log. It holds consecutive frames.
type Chunk struct {
	First wal.LSN      // LSN of its first record
	Prev  wal.Hash     // chain hash at the end of the preceding frame
	End   wal.Position // end of its last frame
	Size  int64        // as stored
	cold  bool         // see [ObjectInfo]

	// These are set if the chunk is inherited.
	generation int          // that stores it
	uncut      wal.Position // end of the object, if End is a fork within it
}

// start returns the position that the chunk continues from. Its name does not include that epoch.
func (c Chunk) start() wal.Position { return wal.Position{LSN: c.First - 1, Hash: c.Prev} }

func (c Chunk) name() string {
	end := cmp.Or(c.uncut, c.End)
	return fmt.Sprintf("log/%020d-%020d-%010d-%s-%s", c.First, end.LSN, end.Epoch, c.Prev, end.Hash)
}

func parseChunk(name string, size int64) (Chunk, error) {
	c := Chunk{Size: size}
	text := strings.ReplaceAll(strings.TrimPrefix(name, "log/"), "-", " ")
	var prev, end string
	if _, err := fmt.Sscanf(text, "%d %d %d %s %s", &c.First, &c.End.LSN, &c.End.Epoch, &prev, &end); err != nil {
		return c, fmt.Errorf("%w: invalid log chunk name %q", ErrDamaged, name)
	}
	if err := errors.Join(c.Prev.UnmarshalText([]byte(prev)), c.End.Hash.UnmarshalText([]byte(end))); err != nil || c.name() != name || c.First == 0 || c.End.LSN < c.First {
		return c, fmt.Errorf("%w: invalid log chunk name %q", ErrDamaged, name)
	}
	return c, nil
}

// ChunkBytes is the size at which a chunk is closed. Frames are never split.
const ChunkBytes = 4 << 20

// PutFrames archives consecutive frames as one chunk. It is idempotent.
func (a *Archive) PutFrames(ctx context.Context, frames []*wal.Frame) (Chunk, error) {
	first, last := frames[0], frames[len(frames)-1]
	c := Chunk{First: first.First, Prev: first.Prev, End: last.End()}
	parts := make([][]byte, 0, len(frames))
	for _, f := range frames {
		parts = append(parts, f.Bytes)
		c.Size += f.Size()
	}
	return c, a.putOnce(ctx, c.name(), parts...)
}

func compareChunks(x, y Chunk) int {
	return cmp.Or(cmp.Compare(x.First, y.First), cmp.Compare(x.End.Epoch, y.End.Epoch), cmp.Compare(x.End.LSN, y.End.LSN))
}

// ReadChunk calls fn for each frame of a chunk and verifies that the frames match the chunk's name.
func (a *Archive) ReadChunk(ctx context.Context, c Chunk, fn func(*wal.Frame) error) error {
	r, err := a.generation(c.generation).get(ctx, c.name())
	if err != nil {
		return err
	}
	defer r.Close()
	lsn, hash := c.First-1, c.Prev
	var end wal.Position
	for lsn != c.End.LSN {
		f, err := wal.ReadFrame(r, wal.MaxFrameBytes)
		if err == nil && (f.First != lsn+1 || f.Prev != hash || f.Last() > c.End.LSN) {
			err = fmt.Errorf("%w: frame of LSN %d does not continue LSN %d", ErrDamaged, f.First, lsn)
		}
		if r.err != nil { // a store error, not damage
			err = r.err
		} else if errors.Is(err, wal.ErrCorrupt) || errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, wal.ErrVersion) || errors.Is(err, wal.ErrTooLarge) {
			err = fmt.Errorf("%w: %w", ErrDamaged, err)
		}
		if err != nil {
			return fmt.Errorf("%s: %w", c.name(), err)
		}
		if err := fn(f); err != nil {
			return err
		}
		end = f.End()
		lsn, hash = end.LSN, end.Hash
	}
	if end == c.End && c.uncut.LSN != 0 {
		return nil
	}
	if n, err := io.Copy(io.Discard, r); r.err != nil {
		return fmt.Errorf("%s: %w", c.name(), r.err)
	} else if n != 0 || err != nil {
		return fmt.Errorf("%s: %w: %d bytes after its last frame (%v)", c.name(), ErrDamaged, n, err)
	}
	if end != c.End {
		return fmt.Errorf("%s: %w: it ends at %s", c.name(), ErrDamaged, end)
	}
	return nil
}

// ReplayStep is one element of a Path: a chunk whose frames up to To belong to the history.
type ReplayStep struct {
	Chunk
	To wal.LSN
}

// ReplayPath returns the chunks that lead from a position to the end of the log of the highest
// epoch, which a nonzero epoch caps. Chunks may overlap, if two nodes archived, or branch, if
// records were discarded. Path therefore follows the chain hashes backwards from the end. It
// returns ErrGap if the chain does not reach from, together with the chunks after the gap.
func ReplayPath(chunks []Chunk, from wal.Position, epoch wal.Epoch) ([]ReplayStep, error) {
	byEnd := map[wal.LSN][]Chunk{}
	var last Chunk
	for _, c := range chunks {
		if epoch != 0 && c.End.Epoch > epoch {
			continue
		}
		byEnd[c.End.LSN] = append(byEnd[c.End.LSN], c)
		if c.End.Ahead(last.End) {
			last = c
		}
	}
	switch {
	case from == last.End || from.Ahead(last.End): // an older epoch may extend beyond from
		return nil, nil
	case last.End.LSN <= from.LSN:
		return nil, fmt.Errorf("%w: epoch %d does not include position %s", ErrHistory, last.End.Epoch, from)
	}
	var path []ReplayStep
	for at := (ReplayStep{last, last.End.LSN}); ; {
		path = append(path, at)
		lsn, hash := at.First-1, at.Prev
		if lsn <= from.LSN {
			slices.Reverse(path)
			if lsn == from.LSN && hash != from.Hash {
				return nil, fmt.Errorf("%w: the archived log after LSN %d does not continue %s", ErrHistory, lsn, from)
			}
			return path, nil
		}
		next, ok := precedingChunk(chunks, byEnd[lsn], at, epoch)
		if !ok {
			slices.Reverse(path)
			return path, errNoChunk(at.start())
		}
		at = ReplayStep{next, lsn}
	}
}

// ContiguousAfter returns the LSN after which the archive has every record up to at, which must be
// the end of a chunk. It returns 0 if the log is complete from the start.
func ContiguousAfter(chunks []Chunk, at wal.Position) wal.LSN {
	until := slices.DeleteFunc(slices.Clone(chunks), func(c Chunk) bool { return c.End.Ahead(at) })
	path, err := ReplayPath(until, wal.Position{}, 0)
	if err == nil || len(path) == 0 {
		return 0
	}
	return path[0].First - 1
}

// VerifiedReplayPath is like [ReplayPath], but reads the chunks whose names do not tell enough: the
// first, if it starts before a position that may have been discarded, and one in which epoch ends.
// If to is not 0, the path may end at a gap after that LSN.
func (a *Archive) VerifiedReplayPath(ctx context.Context, chunks []Chunk, from wal.Position, to wal.LSN, epoch wal.Epoch) ([]ReplayStep, error) {
	path, err := a.pathFromVerifiedStart(ctx, chunks, from, to, epoch)
	if err != nil {
		return nil, err
	}
	return a.addEndOfEpoch(ctx, chunks, path, from, epoch)
}

// addEndOfEpoch continues a path with the most frames up to epoch that are in a chunk which ends in
// a later epoch. epoch may be 0.
func (a *Archive) addEndOfEpoch(
	ctx context.Context, chunks []Chunk, path []ReplayStep, from wal.Position, epoch wal.Epoch,
) ([]ReplayStep, error) {
	at, steps := lastChunkEnd(path, from), len(path)
	for _, c := range chunks {
		if epoch == 0 || c.End.Epoch <= epoch || c.First > at.LSN+1 || c.End.LSN <= at.LSN {
			continue
		}
		end := at
		err := a.ReadChunk(ctx, c, func(f *wal.Frame) error {
			if f.Epoch > epoch {
				return ErrStop
			}
			if f.First == end.LSN+1 && f.Prev == end.Hash {
				end = f.End()
			}
			return nil
		})
		if !errors.Is(err, ErrStop) {
			return path, err
		}
		if end.LSN > PathEnd(path, from) {
			path = append(path[:steps], ReplayStep{c, end.LSN})
		}
	}
	return path, nil
}

// PathEnd returns the last LSN of a path that begins after from.
func PathEnd(path []ReplayStep, from wal.Position) wal.LSN {
	if len(path) == 0 {
		return from.LSN
	}
	return path[len(path)-1].To
}

func (a *Archive) pathFromVerifiedStart(ctx context.Context, chunks []Chunk, from wal.Position, to wal.LSN, epoch wal.Epoch) ([]ReplayStep, error) {
	path, err := a.pathTo(ctx, chunks, from, to, epoch)
	if err != nil || len(path) == 0 || path[0].First > from.LSN || path[0].End.Epoch == from.Epoch {
		// One epoch has one history (R2).
		return path, err
	}
	var at wal.Position
	err = a.ReadChunk(ctx, path[0].Chunk, func(f *wal.Frame) error {
		if at = f.End(); at.LSN >= from.LSN {
			return ErrStop
		}
		return nil
	})
	if err != nil && !errors.Is(err, ErrStop) {
		return nil, err
	}
	if at != from {
		return nil, fmt.Errorf("%w: the archived log has %s instead of %s", ErrHistory, at, from)
	}
	return path, nil
}

// precedingChunk returns the chunk that holds the frame before s. It prefers one that ends there.
// Otherwise it takes one that extends further, on a discarded branch or from another node.
func precedingChunk(all, ending []Chunk, s ReplayStep, epoch wal.Epoch) (best Chunk, ok bool) {
	lsn, hash := s.First-1, s.Prev
	for _, c := range ending {
		if c.End.Hash == hash && (!ok || c.First < best.First) {
			best, ok = c, true
		}
	}
	if ok {
		return best, true
	}
	for _, c := range all {
		if c.First <= lsn && c.End.LSN > lsn && c.End.Epoch <= s.End.Epoch && (epoch == 0 || c.End.Epoch <= epoch) && (!ok || c.End.Epoch > best.End.Epoch) {
			best, ok = c, true // its frames are checked when they are read
		}
	}
	return best, ok
}
