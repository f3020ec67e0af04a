package wal

import (
	"errors"
	"fmt"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// redoIntent finishes a truncation or reset that a crash interrupted. Both change several files;
// the intent marker makes them atomic.
func (r *recoverer) redoIntent() error {
	var note intentMarker
	ok, err := readMarker(r.o.FS, r.o.Dir, intentFile, &note)
	if err != nil || !ok {
		return err
	}
	switch note.Op {
	case intentCut:
		err = redoTruncate(r.dir, r.o, note)
	case intentReset:
		_, err = redoReset(r.dir, r.o, note)
	default:
		err = &CorruptError{Kind: ErrVersion, File: r.dir.join(intentFile), Expected: "cut or reset", Found: note.Op, Advice: adviseVersion}
	}
	if err != nil {
		return fmt.Errorf("redo %s: %w", note.Op, err)
	}
	r.rec.Redone = note.Op
	r.o.Logger.Info("completed a log operation that a crash had interrupted", "op", note.Op, "lsn", note.To.LSN)
	return r.dir.removeMarker(intentFile)
}

// redoTruncate removes everything after note.To. The old end offset is unknown, so it zeroes the
// entire rest of the segment.
func redoTruncate(d *directory, o Options, note intentMarker) error {
	s, err := readSegmentFile(d.fs, d.path, note.Seq)
	if err != nil {
		return err
	}
	if s.state != headGood {
		return s.headerError(Position{}, "a truncation to "+note.To.String()+" was in progress")
	}
	if err := s.check(&o.Identity); err != nil {
		return err
	}
	f, err := d.fs.OpenReadWrite(s.path, vfs.WriteCategoryUnspecified)
	if err != nil {
		return fmt.Errorf("open segment %s: %w", s.path, err)
	}
	w := newFrameWalker(f, s.size, segmentHeaderSize, s.head.Prev, o.MaxFrameBytes)
	err = walkTo(s.path, w, note.To)
	if err == nil {
		err = truncateFiles(d, f, note.Seq, w.off, max(s.size, w.off+HeaderSize))
	}
	return errors.Join(err, f.Close())
}

// walkTo advances w until its position equals to.
func walkTo(path string, w *frameWalker, to Position) error {
	for w.pos != to {
		st, err := w.peek()
		if err != nil {
			return fmt.Errorf("read segment %s at offset %d: %w", path, w.off, err)
		}
		if st.found != foundFrame || st.head.Last() > to.LSN {
			return corruptFrameError(path, w, st, "the log has to reach "+to.String())
		}
		w.advance(st)
	}
	return nil
}

// truncateFiles durably removes the segments after seq and zeroes [from, to) in segment seq. The
// order does not matter, because the intent marker exists throughout. The removed files are not
// recycled, because the log will reuse the LSNs of their frames.
func truncateFiles(d *directory, f vfs.File, seq uint64, from, to int64) error {
	if err := d.markNewest(seq); err != nil {
		return err
	}
	l, err := listDir(d.fs, d.path)
	if err != nil {
		return err
	}
	for _, s := range l.segments {
		if s <= seq {
			continue
		}
		if err := d.fs.Remove(d.join(segmentName(s))); err != nil {
			return fmt.Errorf("remove segment %d: %w", s, err)
		}
	}
	if err := d.sync(); err != nil {
		return err
	}
	if err := zeroRange(f, from, to); err != nil {
		return fmt.Errorf("zero segment %d from offset %d: %w", seq, from, err)
	}
	if err := f.Sync(); err != nil {
		return fmt.Errorf("sync segment %d: %w", seq, err)
	}
	return nil
}

// redoReset removes all segments and creates an empty one that starts after note.To. It also
// removes the recycled files, because their LSNs may be reused.
func redoReset(d *directory, o Options, note intentMarker) (*segment, error) {
	l, err := listDir(d.fs, d.path)
	if err != nil {
		return nil, err
	}
	for _, s := range l.segments {
		if err := d.fs.Remove(d.join(segmentName(s))); err != nil {
			return nil, fmt.Errorf("remove segment %d: %w", s, err)
		}
	}
	for _, s := range l.spares {
		if err := d.fs.Remove(d.join(spareName(s))); err != nil {
			return nil, fmt.Errorf("remove spare %d: %w", s, err)
		}
	}
	if err := d.sync(); err != nil {
		return nil, err
	}
	s, err := makeSegment(d, o, note.Seq, note.To)
	if err != nil {
		return nil, err
	}
	return s, d.markNewest(note.Seq)
}
