package wal

import (
	"errors"
	"fmt"
)

// Hole is a corrupt or missing range of the log whose start and end are both known. The chain hash
// at its end comes from this node's own data, so frames that fill it exactly are the original ones,
// whichever peer sent them (R8).
type Hole struct {
	From  Position // end of the last valid frame before the hole
	To    Position // end of the last missing frame; Epoch is 0 if unknown
	Seq   uint64   // sequence number of the segment
	File  string   // path of the segment
	Found string   // what was found instead of valid data
	Proof string   // how To is known
	// Open is true if nothing remains of the log after To, and there is no proof that it ended
	// there. Filling such a hole sets Recovery.Doubt.
	Open bool

	off           int64 // file offset of the first missing frame
	cont          int64 // offset where valid frames resume; 0 if not in this file
	rebuildHeader bool  // the file is missing or its header is corrupt; it starts at From
	// header is written to the file if rebuildHeader is set.
	header segmentHead

	last Position // end position of the segment; zero if unknown
	end  int64    // end offset of the segment; 0 if unknown
	cuts uint64   // for an open log: Log.mu.cuts when the hole was found
}

// Empty reports whether no frame is missing, that is, only a segment header or a join mark is
// corrupt.
func (h Hole) Empty() bool { return h.From.LSN == h.To.LSN }

// String returns the missing LSN range and its location.
func (h Hole) String() string {
	switch {
	case h.Empty() && h.Open:
		return fmt.Sprintf("%s (any records after LSN %d are missing)", h.File, h.From.LSN)
	case h.Empty():
		return fmt.Sprintf("%s at offset %d (no record is missing)", h.File, h.off)
	}
	return fmt.Sprintf("LSN %d to %d in %s at offset %d", h.From.LSN+1, h.To.LSN, h.File, h.off)
}

// ErrRoom means that the missing frames do not match the size of the hole, because the valid frame
// after it is at the wrong offset (a misdirected write, D13). Hole.Beyond extends the hole to
// include that frame.
var ErrRoom = errors.New("the frames do not match the size of the damaged range")

// ErrNoHole means that Fill cannot repair a log that Open rejects. Either the damage is of another
// kind, or its start or end is unknown.
var ErrNoHole = errors.New("cannot be repaired in place")

// FindHole returns the first hole in a log that Open rejects with ErrCorrupt. It does not modify
// the log. known is a position that another source (the state) proves durable; its LSN is the
// KnownDurable that was passed to Open. The error is ErrNoHole or an I/O error.
func FindHole(o Options, known Position) (Hole, error) {
	o.EnsureDefaults()
	if err := o.Validate(); err != nil {
		return Hole{}, err
	}
	o.KnownDurable = known.LSN
	s := &holeScanner{recoverer: recoverer{o: o, dir: &directory{fs: o.FS, path: o.Dir}}, known: known, bySeq: map[uint64]segmentFile{}}
	if err := s.loadDirectory(); err != nil {
		return Hole{}, err
	}
	return s.find()
}

// holeScanner scans a corrupt log as recovery does, but continues past the corruption.
type holeScanner struct {
	recoverer
	known Position
	files []segmentFile
	bySeq map[uint64]segmentFile
}

func (s *holeScanner) loadDirectory() error {
	var note intentMarker
	if ok, err := readMarker(s.o.FS, s.o.Dir, intentFile, &note); ok || err != nil {
		return errors.Join(fmt.Errorf("%w: a truncation or reset was in progress", ErrNoHole), err)
	}
	if err := s.readCleanMarker(); err != nil {
		return err
	}
	l, err := listDir(s.o.FS, s.o.Dir)
	if err != nil {
		return err
	}
	for _, seq := range l.segments {
		f, err := readSegmentFile(s.o.FS, s.o.Dir, seq)
		if err != nil {
			return err
		}
		if f.state == headGood {
			if err := f.check(&s.o.Identity); err != nil {
				return fmt.Errorf("%w: %w", ErrNoHole, err)
			}
		}
		if errors.Is(f.err, ErrVersion) {
			return fmt.Errorf("%w: %w", ErrNoHole, f.err)
		}
		s.files, s.bySeq[seq] = append(s.files, f), f
	}
	if len(s.files) == 0 || s.files[0].state != headGood && s.files[0].seq != 1 {
		return fmt.Errorf("%w: the start of the log is unknown", ErrNoHole)
	}
	return nil
}

// nextValidSegment returns the first segment after seq that has a valid header, or nil.
func (s *holeScanner) nextValidSegment(seq uint64) *segmentFile {
	for i := range s.files {
		if s.files[i].seq > seq && s.files[i].state == headGood {
			return &s.files[i]
		}
	}
	return nil
}

// find scans the segments in order and returns the first hole.
func (s *holeScanner) find() (Hole, error) {
	// Only segment 1 can have a corrupt header here, and it starts at the zero position.
	pos, seq := s.files[0].head.Prev, s.files[0].seq
	if s.files[0].state != headGood {
		pos = Position{}
	}
	for ; ; seq++ {
		f, ok := s.bySeq[seq]
		if !ok || f.state != headGood {
			return s.headerHole(seq, f, ok, pos)
		}
		if f.head.Prev != pos {
			return Hole{}, fmt.Errorf("%w: %s follows %v, and the log before it ends at %v", ErrNoHole, f.path, f.head.Prev, pos)
		}
		h, end, err := s.scanSegment(f)
		if err != nil || h != nil {
			if err != nil {
				return Hole{}, err
			}
			return *h, nil
		}
		pos = end
	}
}

// scanSegment scans one segment. It returns either a hole or the segment's end position, at which
// the next segment must begin.
func (s *holeScanner) scanSegment(f segmentFile) (*Hole, Position, error) {
	file, w, seg, err := s.openSegment(f)
	if err != nil {
		return nil, Position{}, err
	}
	defer file.Close()
	st, err := s.scanFrames(w, seg)
	if err != nil {
		return nil, Position{}, err
	}
	if st.unsupported != nil {
		return nil, Position{}, fmt.Errorf("%w: %w", ErrNoHole, st.unsupported)
	}
	h := &Hole{From: w.pos, Seq: f.seq, File: f.path, Found: st.why, off: w.off}
	next := s.nextValidSegment(f.seq)
	if next == nil {
		return s.lastSegmentHole(h, f, w, st)
	}
	if next.seq == f.seq+1 && next.head.Prev == w.pos {
		return nil, w.pos, nil
	}
	if next.head.Prev.LSN <= w.pos.LSN && next.head.Prev != w.pos {
		return nil, Position{}, fmt.Errorf("%w: %s follows %v, and the log before it ends at %v", ErrNoHole, next.path, next.head.Prev, w.pos)
	}
	h.last = next.head.Prev
	if l, err := s.searchPastEnd(f, w, st, nil); err != nil {
		return nil, Position{}, err
	} else if l != nil {
		return h, Position{}, h.endAtFrame(&fileWindow{f: file, limit: f.size}, l)
	}
	if next.seq > f.seq+1 && st.found != foundBad {
		return nil, w.pos, nil // this segment is intact; the hole is between it and next
	}
	h.extendToSegmentEnd()
	return h, Position{}, nil
}

// extendToSegmentEnd extends the hole to the end of its segment.
func (h *Hole) extendToSegmentEnd() {
	h.To, h.cont, h.Proof = h.last, h.end, fmt.Sprintf("the next segment starts after %v", h.last)
}

// Beyond returns a larger hole that includes the valid frame after h and ends at the next valid
// frame or at the end of the segment. Call it when Fill returns ErrRoom. The error is ErrNoHole or
// an I/O error.
func (h Hole) Beyond(o Options) (Hole, error) {
	o.EnsureDefaults()
	f, err := o.FS.Open(h.File)
	if err != nil {
		return h, fmt.Errorf("open segment %s: %w", h.File, err)
	}
	defer f.Close()
	win := &fileWindow{f: f, limit: h.end}
	if h.end == 0 {
		if win.limit, err = fileSize(f); err != nil {
			return h, err
		}
	}
	b, err := win.bytes(h.cont, HeaderSize)
	if err != nil || h.cont == 0 {
		return h, errors.Join(ErrNoHole, err)
	}
	if head, err := DecodeHeader(b); err == nil {
		l, err := findValidFrameAfter(win, h.File, h.cont+head.Size(), head.Last()+1)
		if err != nil {
			return h, err
		}
		if l != nil {
			return h, h.endAtFrame(win, l)
		}
	}
	if h.last.LSN <= h.From.LSN || h.To == h.last {
		return h, fmt.Errorf("%w: cannot find the end of the damage after %v", ErrNoHole, h.From)
	}
	h.extendToSegmentEnd()
	return h, nil
}

// endAtFrame ends the hole just before l, a valid frame later in the same file.
func (h *Hole) endAtFrame(win *fileWindow, l *validFrameAfter) error {
	b, err := win.bytes(l.Offset, HeaderSize)
	if err != nil {
		return err
	}
	head, err := DecodeHeader(b)
	if err != nil {
		return err
	}
	h.To, h.cont = Position{LSN: head.First - 1, Hash: head.Prev}, l.Offset
	h.Proof = fmt.Sprintf("a valid frame of LSN %d to %d follows at offset %d", l.First, l.Last, l.Offset)
	return nil
}

// lastSegmentHole applies recovery's decision to the last segment in use. If recovery would reject
// the log, it determines how far the log must be restored.
func (s *holeScanner) lastSegmentHole(h *Hole, f segmentFile, w *frameWalker, st peekedFrame) (_ *Hole, end Position, err error) {
	var trailing []segmentFile
	for _, b := range s.files {
		if b.seq > f.seq {
			trailing = append(trailing, b)
		}
	}
	t := tailEvidence{Good: w.pos, Found: st.found, KnownDurable: s.known.LSN, Mark: s.mark}
	if t.NeverWhole, err = provablyTorn(&w.win, st); err != nil {
		return nil, end, err
	}
	if t.Later, err = s.searchPastEnd(f, w, st, trailing); err != nil {
		return nil, end, err
	}
	if t.Lost, err = findLostSegment(s.o.FS, s.o.Dir, f.seq); err != nil {
		return nil, end, err
	}
	if s.o.OnlyCopy {
		if t.Shortened, err = isShortened(s.o, f.seq, w, st); err != nil {
			return nil, end, err
		}
	}
	v := decideTail(t)
	if v.Action == actionKeep && len(trailing) > 0 && trailing[0].seq != f.seq+1 {
		// The last segment is missing. Rebuild it, and keep the preallocated file after it.
		h, err := s.headerHole(f.seq+1, segmentFile{}, false, w.pos)
		h.Open = s.mark == nil || *s.mark != w.pos // only a clean shutdown shows that it was empty
		return &h, end, err
	}
	if v.Action != actionRefuse {
		return nil, end, fmt.Errorf("%w: no sign of damage", ErrNoHole)
	}
	h.Proof = v.Proof
	if l := t.Later; l != nil && l.File == f.path {
		return h, end, h.endAtFrame(&fileWindow{f: w.win.f, limit: f.size}, l)
	} else if l != nil && !l.SameWrite {
		return nil, w.pos, nil // the frame is in the next file, whose header is corrupt
	}
	if s.mark != nil && s.mark.LSN > w.pos.LSN {
		h.To = *s.mark
	}
	if s.known.LSN > max(w.pos.LSN, h.To.LSN) {
		h.To = s.known
	}
	if h.To == (Position{}) {
		return nil, end, fmt.Errorf("%w: %s", ErrNoHole, v.Proof)
	}
	h.Open = s.mark == nil || *s.mark != h.To
	return h, end, nil
}

// headerHole returns the hole for the segment after pos, which is missing or has a corrupt header.
func (s *holeScanner) headerHole(seq uint64, f segmentFile, exists bool, pos Position) (Hole, error) {
	h := Hole{From: pos, Seq: seq, File: s.dir.join(segmentName(seq)), Found: "no such file", off: segmentHeaderSize, rebuildHeader: true,
		header: segmentHead{Identity: s.o.Identity, Seq: seq, Prev: pos}}
	if exists {
		h.Found = "no segment header"
		if f.err != nil {
			h.Found = errorDetail(f.err)
		}
		file, err := s.o.FS.Open(f.path)
		if err != nil {
			return Hole{}, fmt.Errorf("open segment %s: %w", f.path, err)
		}
		defer file.Close()
		win := &fileWindow{f: file, limit: f.size}
		l, err := findValidFrameAfter(win, f.path, segmentHeaderSize, pos.LSN+1)
		if err != nil {
			return Hole{}, fmt.Errorf("read segment %s: %w", f.path, err)
		}
		if l != nil {
			if next := s.nextValidSegment(seq); next != nil {
				h.last = next.head.Prev
			}
			return h, h.endAtFrame(win, l)
		}
	}
	next := s.nextValidSegment(seq)
	if next == nil && !exists {
		h.To, h.Proof = pos, "a preallocated segment follows it" // an empty hole
		return h, nil
	}
	if next == nil || next.head.Prev.LSN < pos.LSN || next.head.Prev.LSN == pos.LSN && next.head.Prev != pos {
		return Hole{}, fmt.Errorf("%w: the end of segment %d is unknown", ErrNoHole, seq)
	}
	h.last = next.head.Prev
	h.extendToSegmentEnd()
	return h, nil
}
