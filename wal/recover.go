package wal

import (
	"errors"
	"fmt"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// Recovery describes the state in which Open found the log.
type Recovery struct {
	Start    Position // just before the first frame
	End      Position // end of the last frame; durable
	Segments int      // number of segments in use
	Bytes    int64    // bytes in use in all segments; a skipped one counts as full
	Skipped  LSN      // end of the last segment that was not read; see Options.SkipBefore
	Clean    bool     // the clean-shutdown marker matched the end of the log
	Cut      *Cut     // tail truncated now, or earlier and still in doubt; nil if none
	// Doubt is true if Cut may have been durable, so the node must ask its peers before voting
	// (R8). It persists across restarts until SettleDoubt.
	Doubt  bool
	Redone string        // the operation that a crash had interrupted: "cut", "reset" or ""
	Took   time.Duration // duration of the recovery
}

// Cut describes a tail that recovery dropped.
type Cut struct {
	File     string   `json:"file"`
	Offset   int64    `json:"offset"`
	After    Position `json:"after"`           // the log ends here now
	First    LSN      `json:"first,omitempty"` // first dropped LSN; 0 if the header was invalid
	Last     LSN      `json:"last,omitempty"`
	Found    string   `json:"found"`    // what was found instead of a valid frame
	Harmless bool     `json:"harmless"` // proven never to have been synced
}

// recoverer performs the I/O of recovery. The decision about the tail is made by decide.
type recoverer struct {
	o    Options
	dir  *directory
	mark *Position
	rec  Recovery

	saved fullEpochs

	segs   []*segment
	spares []uint64
	next   uint64 // preallocated segment that is not in use yet; 0 if none
}

// run recovers the directory. It can be rerun after a crash at any point (P2): it only removes
// leftovers until it has decided about the tail, writes the doubt marker before truncating, and
// removes the clean-shutdown marker last.
func (r *recoverer) run() error {
	if err := r.redoIntent(); err != nil {
		return err
	}
	if err := r.readCleanMarker(); err != nil {
		return err
	}
	files, err := r.listSegments()
	if err != nil {
		return err
	}
	if blank, err := r.initIfEmpty(files); blank || err != nil {
		return err
	}
	used, err := checkSegmentOrder(r.dir.join, files, &r.o.Identity)
	if err != nil {
		return err
	}
	if used == 0 {
		return files[0].headerError(Position{}, "")
	}
	if err := r.readFullEpochs(files[:used]); err != nil {
		return err
	}
	if err := r.recoverSegments(files, used); err != nil {
		return err
	}
	return r.finish()
}

func (r *recoverer) readCleanMarker() error {
	var note cleanMarker
	ok, err := readMarker(r.o.FS, r.o.Dir, cleanFile, &note)
	if errors.Is(err, ErrCorrupt) {
		r.o.Logger.Warn("clean-shutdown marker is corrupt, ignoring it", "error", err)
		return nil
	}
	if ok {
		r.mark = &note.End
	}
	return err
}

// listSegments reads the headers of all segment files and removes temporary files.
func (r *recoverer) listSegments() ([]segmentFile, error) {
	l, err := listDir(r.o.FS, r.o.Dir)
	if err != nil {
		return nil, err
	}
	for _, name := range l.tmp {
		if err := r.o.FS.Remove(r.dir.join(name)); err != nil {
			return nil, fmt.Errorf("remove %s: %w", name, err)
		}
	}
	r.spares = l.spares
	var files []segmentFile
	for _, seq := range l.segments {
		s, err := readSegmentFile(r.o.FS, r.o.Dir, seq)
		if err != nil {
			return nil, err
		}
		files = append(files, s)
	}
	return files, nil
}

// initIfEmpty creates the first segment if the log is new, and reports whether it did. A single
// file with a zero header, left by a crash during an earlier attempt, also counts as new.
func (r *recoverer) initIfEmpty(files []segmentFile) (bool, error) {
	if len(files) > 1 || len(files) == 1 && (files[0].seq != 1 || files[0].state != headZero) {
		return false, nil
	}
	for _, s := range files {
		if l, err := r.searchFile(s, 0, 1); err != nil || l != nil {
			return false, err
		}
	}
	lost, err := findLostSegment(r.o.FS, r.o.Dir, 0)
	if err != nil {
		return false, err
	}
	t := tailEvidence{Found: foundZero, KnownDurable: r.o.KnownDurable, Mark: r.mark, Lost: lost}
	if v := decideTail(t); v.Action == actionRefuse {
		return false, &CorruptError{
			File: r.dir.join(segmentName(1)), Expected: "segments", Found: FoundEmptyLog,
			Proof: v.Proof, Advice: adviseRepair,
		}
	}
	s, err := makeSegment(r.dir, r.o, 1, Position{})
	if err != nil {
		return false, err
	}
	r.segs = []*segment{s}
	r.rec.Segments = 1
	return true, r.finish()
}

// makeSegment durably creates an empty segment with a valid header, replacing any file of the same
// name.
func makeSegment(d *directory, o Options, seq uint64, prev Position) (*segment, error) {
	if err := preallocateFile(d, seq, spareFile{}, o.SegmentBytes, allDue); err != nil {
		return nil, err
	}
	s := &segment{seq: seq, path: d.join(segmentName(seq)), prev: prev, created: time.Now(), last: prev, end: segmentHeaderSize, size: o.SegmentBytes}
	f, err := d.fs.OpenReadWrite(s.path, vfs.WriteCategoryUnspecified)
	if err != nil {
		return nil, fmt.Errorf("open segment %s: %w", s.path, err)
	}
	err = beginSegment(f, segmentHead{Identity: o.Identity, Seq: seq, Prev: prev, Created: s.created})
	return s, errors.Join(err, f.Close())
}

// recoverSegments reads or skips each segment in use, and recovers the tail.
func (r *recoverer) recoverSegments(files []segmentFile, used int) error {
	pos := files[0].head.Prev
	for i, s := range files[:used] {
		if s.head.Prev != pos {
			return &CorruptError{Kind: ErrForeign, File: s.path, Expected: "a segment that follows " + pos.String(),
				Found: "one that follows " + s.head.Prev.String(), Good: pos, Advice: adviseRepair}
		}
		var err error
		switch {
		case i == used-1:
			err = r.recoverLastSegment(s, files[used:])
		case r.maySkip(pos, files[i+1].head.Prev):
			r.skipSegment(s, files[i+1].head.Prev)
		default:
			err = r.scanFullSegment(s, files[i+1])
		}
		if err != nil {
			return err
		}
		pos = r.segs[i].last
	}
	return nil
}

// openSegment opens a segment and returns a walker at its first frame.
func (r *recoverer) openSegment(s segmentFile) (vfs.File, *frameWalker, *segment, error) {
	f, err := r.o.FS.OpenReadWrite(s.path, vfs.WriteCategoryUnspecified)
	if err != nil {
		return nil, nil, nil, fmt.Errorf("open segment %s: %w", s.path, err)
	}
	seg := &segment{seq: s.seq, path: s.path, prev: s.head.Prev, created: s.head.Created, last: s.head.Prev, end: segmentHeaderSize, size: s.size}
	return f, newFrameWalker(f, s.size, segmentHeaderSize, s.head.Prev, r.o.MaxFrameBytes), seg, nil
}

// scanFrames advances past all valid frames and returns what follows them.
func (r *recoverer) scanFrames(w *frameWalker, seg *segment) (peekedFrame, error) {
	for {
		st, err := w.peek()
		if err != nil {
			return st, fmt.Errorf("read segment %s at offset %d: %w", seg.path, w.off, err)
		}
		if st.found != foundFrame {
			r.segs = append(r.segs, seg)
			return st, nil
		}
		seg.addFrame(st.head, w.off, w.off+st.size)
		w.advance(st)
	}
}

// scanFullSegment reads a segment other than the last. The header of next determines where it must
// end.
func (r *recoverer) scanFullSegment(s, next segmentFile) error {
	f, w, seg, err := r.openSegment(s)
	if err != nil {
		return err
	}
	defer f.Close()
	st, err := r.scanFrames(w, seg)
	if err != nil {
		return err
	}
	if w.pos.LSN < next.head.Prev.LSN {
		return corruptFrameError(seg.path, w, st, fmt.Sprintf("%s starts after %v", next.path, next.head.Prev))
	}
	if st.found == foundBad && w.pos == next.head.Prev {
		r.o.Logger.Warn("unused bytes after the end of a full segment are corrupt; no data is lost", "file", seg.path, "offset", w.off)
	}
	return nil
}

// corruptFrameError returns the error for an offset that must hold a valid frame but does not.
func corruptFrameError(path string, w *frameWalker, st peekedFrame, proof string) error {
	e := &CorruptError{File: path, Offset: w.off, Expected: fmt.Sprintf("a frame from LSN %d that follows %v", w.pos.LSN+1, w.pos),
		Found: st.why, Good: w.pos, Proof: proof, Advice: adviseRepair}
	switch {
	case errors.Is(st.unsupported, ErrVersion):
		e.Kind, e.Advice = ErrVersion, adviseVersion
	case errors.Is(st.unsupported, ErrTooLarge):
		e.Kind, e.Advice = ErrTooLarge, adviseLimit
	}
	return e
}

// finish completes the Recovery report and durably removes the clean-shutdown marker, before
// anything is appended.
func (r *recoverer) finish() error {
	r.rec.Segments = len(r.segs)
	r.rec.Start, r.rec.End = r.segs[0].prev, r.segs[len(r.segs)-1].last
	for _, s := range r.segs {
		r.rec.Bytes += s.end
	}
	var old Cut
	doubt, err := readMarker(r.o.FS, r.o.Dir, doubtFile, &old)
	if err != nil && !errors.Is(err, ErrCorrupt) {
		return err
	}
	r.rec.Doubt = doubt || err != nil
	if doubt && r.rec.Cut == nil {
		r.rec.Cut = &old
	}
	r.markRecovered()
	return r.dir.removeMarker(cleanFile)
}
