package wal

import (
	"errors"
	"fmt"
	"io"
	"os"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"repld/internal/base/durable"
)

// stagedFrames is the file that holds a peer's frames until all of them have been verified.
const stagedFrames = "repair" + tmpSuffix

// Fill repairs a hole found by FindHole with a peer's frames, which it reads in order from r. The
// log must not be open.
//
// Before it changes the log, Fill verifies the hash chain from h.From to h.To and copies the
// corrupt bytes to a file under saveDir. It then writes the frames in place and syncs. A crash
// leaves the same or a smaller hole and does not affect the data around it, so the repair can be
// repeated.
//
// Fill returns ErrDiverged if r has a different history or ends early. It may also return ErrRoom,
// ErrTooLarge or an I/O error.
func Fill(o Options, h Hole, r io.Reader, saveDir string) error {
	o.EnsureDefaults()
	dir, err := openDirectory(o.FS, o.Dir)
	if err != nil {
		return err
	}
	defer func() { _ = dir.close() }()
	staged, err := stageRepair(dir, h, r, o.MaxFrameBytes)
	if err == nil {
		err = staged.distributePadding(h)
	}
	if err != nil {
		return errors.Join(err, staged.drop(dir))
	}
	if err := saveHole(o.FS, h, saveDir); err != nil {
		return fmt.Errorf("save a copy of the damaged data: %w", err)
	}
	if h.Open {
		// Records after the hole may have been lost. Persist that before the log looks intact
		// again.
		if err := dir.writeMarker(doubtFile, Cut{File: h.File, Offset: h.off, After: h.To, Found: h.Found}); err != nil {
			return err
		}
	}
	f, err := openHole(dir, o, h)
	if err != nil {
		return err
	}
	if err = errors.Join(staged.fillHole(dir, f, h), f.Close()); err != nil {
		return fmt.Errorf("repair %s: %w", h.File, err)
	}
	o.Logger.Warn("log repaired", "file", h.File, "offset", h.off, "from", uint64(h.From.LSN)+1, "to", uint64(h.To.LSN), "frames", len(staged.sizes), "found", h.Found)
	return staged.drop(dir)
}

// openHole opens the file that contains the hole, creating it if it is missing.
func openHole(d *directory, o Options, h Hole) (vfs.File, error) {
	if _, err := d.fs.Stat(h.File); h.rebuildHeader && errors.Is(err, os.ErrNotExist) {
		if _, err := makeSegment(d, o, h.Seq, h.From); err != nil {
			return nil, err
		}
	}
	f, err := d.fs.OpenReadWrite(h.File, vfs.WriteCategoryUnspecified)
	if err != nil {
		return nil, fmt.Errorf("open segment %s: %w", h.File, err)
	}
	return f, nil
}

// stagedRepair describes the verified frames in the stagedFrames file.
type stagedRepair struct {
	sizes []int64
	first []LSN
	total int64
	joins []int64 // size of the join mark before each frame, plus the one after the last frame
}

// stageRepair reads and verifies all frames of the hole and writes them to the stagedFrames file.
func stageRepair(d *directory, h Hole, r io.Reader, limit uint32) (s stagedRepair, err error) {
	if h.Empty() {
		if h.From.Hash != h.To.Hash {
			return s, fmt.Errorf("%w: %v does not lead to %v", ErrDiverged, h.From, h.To)
		}
		return s, nil
	}
	out, err := d.fs.Create(d.join(stagedFrames), vfs.WriteCategoryUnspecified)
	if err != nil {
		return s, fmt.Errorf("create %s: %w", d.join(stagedFrames), err)
	}
	pos := h.From
	for err == nil && pos.LSN < h.To.LSN {
		pos, err = s.addFrame(out, h, r, pos, limit)
	}
	if err == nil && (pos.Hash != h.To.Hash || h.To.Epoch != 0 && pos.Epoch != h.To.Epoch) {
		err = fmt.Errorf("%w: the frames lead to %v, not to %v", ErrDiverged, pos, h.To)
	}
	return s, errors.Join(err, out.Close())
}

// addFrame reads one frame, checks that it continues the hash chain, and writes it to out.
func (s *stagedRepair) addFrame(out io.Writer, h Hole, r io.Reader, pos Position, limit uint32) (Position, error) {
	f, err := ReadFrame(r, limit)
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		return pos, fmt.Errorf("%w: the frames end at %v, before %v", ErrDiverged, pos, h.To)
	}
	if err != nil {
		return pos, err
	}
	if f.First != pos.LSN+1 || f.Prev != pos.Hash || f.Epoch < pos.Epoch || f.Last() > h.To.LSN {
		return pos, fmt.Errorf("%w: a frame of LSN %d to %d in epoch %d after %v", ErrDiverged, f.First, f.Last(), f.Epoch, pos)
	}
	s.sizes, s.first, s.total = append(s.sizes, f.Size()), append(s.first, f.First), s.total+f.Size()
	if h.cont > 0 && s.total > h.cont-h.off {
		return pos, fmt.Errorf("%w: %d bytes of frames for a hole of %d bytes", ErrRoom, s.total, h.cont-h.off)
	}
	_, err = out.Write(f.Bytes)
	return f.End(), err
}

// drop removes the file.
func (s stagedRepair) drop(d *directory) error {
	if err := d.fs.Remove(d.join(stagedFrames)); err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	return nil
}

// distributePadding distributes the hole's unused space, which join marks originally occupied,
// between the frames. The data from h.cont on does not move, so that all known offsets stay valid.
func (s *stagedRepair) distributePadding(h Hole) error {
	s.joins = make([]int64, len(s.sizes)+1)
	slots := len(s.joins)
	if h.cont == 0 {
		return nil
	}
	if h.cont == h.end {
		slots-- // no frame follows the last one in this file
	}
	if !distributeJoinMarks(h.cont-h.off-s.total, s.joins[:slots]) {
		return fmt.Errorf("%w: %d frames of %d bytes for a hole of %d bytes", ErrRoom, len(s.sizes), s.total, h.cont-h.off)
	}
	return nil
}

// fillHole writes the frames into the hole and syncs. A rebuilt segment header is written last,
// because it implies that the preceding writes are complete.
func (s stagedRepair) fillHole(d *directory, f vfs.File, h Hole) error {
	end, err := s.copyFrames(d, f, h)
	if err != nil {
		return err
	}
	if last := s.joins[len(s.joins)-1]; last > 0 {
		if err := writeAt(f, joinMark{size: last, begin: h.To.LSN, next: h.To.LSN + 1}.append(nil), end); err != nil {
			return err
		}
	}
	if h.cont == 0 {
		size, err := fileSize(f)
		if err != nil {
			return err
		}
		if err := zeroRange(f, end, max(size, end+HeaderSize)); err != nil {
			return err
		}
	}
	if err := f.Sync(); err != nil {
		return err
	}
	if !h.rebuildHeader {
		return nil
	}
	if h.header.Created.IsZero() {
		h.header.Created = time.Now()
	}
	if err := writeAt(f, h.header.encode(), 0); err != nil {
		return err
	}
	return f.Sync()
}

// copyFrames writes the staged frames, each after its join mark, and returns the end offset.
func (s stagedRepair) copyFrames(d *directory, f vfs.File, h Hole) (end int64, err error) {
	end = h.off
	if len(s.sizes) == 0 {
		return end, nil
	}
	in, err := d.fs.Open(d.join(stagedFrames))
	if err != nil {
		return 0, err
	}
	defer in.Close()
	for i, size := range s.sizes {
		if s.joins[i] > 0 {
			if err := writeAt(f, joinMark{size: s.joins[i], begin: s.first[i] - 1, next: s.first[i]}.append(nil), end); err != nil {
				return 0, err
			}
			end += s.joins[i]
		}
		b := make([]byte, size)
		if _, err := io.ReadFull(in, b); err != nil {
			return 0, err
		}
		if err := writeAt(f, b, end); err != nil {
			return 0, err
		}
		end += size
	}
	return end, nil
}

// distributeJoinMarks divides space into join marks, at most one per slot, and reports whether that
// is possible. A mark is either 64 bytes or 128 to 639 bytes long.
func distributeJoinMarks(space int64, slots []int64) bool {
	const maxMark = 2*HeaderSize + sector - 1
	for i := range slots {
		switch {
		case space == HeaderSize || space >= 2*HeaderSize && space <= maxMark || space == 0:
			slots[i] = space
		case space > maxMark+2*HeaderSize:
			slots[i] = maxMark
		case space > maxMark:
			slots[i] = space - 2*HeaderSize
		default:
			return false
		}
		space -= slots[i]
	}
	return space == 0
}

// saveDir returns the directory in parent for the data that is saved because of h.
func (h Hole) saveDir(fs vfs.FS, parent string) string {
	return fs.PathJoin(parent, fmt.Sprintf("%s%d-%v", damagedPrefix, h.From.LSN, h.From.Hash))
}

// saveHole copies the bytes in the hole, up to the next valid frame or the end of the file. It does
// not overwrite the copy of an earlier attempt, which has the original bytes.
func saveHole(fs vfs.FS, h Hole, saveDir string) error {
	in, err := fs.Open(h.File)
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	defer in.Close()
	from, to := h.off, h.cont
	if h.rebuildHeader {
		from = 0
	}
	if to == 0 {
		if to, err = fileSize(in); err != nil {
			return err
		}
	}
	dir := h.saveDir(fs, saveDir)
	if err := durable.MakeDir(fs, dir); err != nil {
		return err
	}
	path := fs.PathJoin(dir, fmt.Sprintf("%s-%d", segmentName(h.Seq), from))
	if _, err := fs.Stat(path); err == nil {
		return nil
	}
	if err := copyRange(fs, in, from, to, path+tmpSuffix); err != nil {
		return err
	}
	if err := fs.Rename(path+tmpSuffix, path); err != nil {
		return err
	}
	return durable.SyncDir(fs, dir)
}

func copyRange(fs vfs.FS, in io.ReaderAt, from, to int64, path string) error {
	out, err := fs.Create(path, vfs.WriteCategoryUnspecified)
	if err != nil {
		return err
	}
	if _, err = io.Copy(out, io.NewSectionReader(in, from, max(0, to-from))); err == nil {
		err = out.Sync()
	}
	return errors.Join(err, out.Close())
}
