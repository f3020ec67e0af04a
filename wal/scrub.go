package wal

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// Scrub checks a segment of an open log as recovery would, and returns the first hole in it. It
// returns nil if the segment is intact or is no longer in the log. It reads from the disk
// (or the page cache), never from the tail cache. pace is called periodically with
// the number of bytes read, and may block. The error comes from the context, pace or I/O.
func (l *Log) Scrub(ctx context.Context, seq uint64, pace func(context.Context, int) error) (*Hole, error) {
	hole, err := l.scrubSegment(ctx, seq, pace)
	if !errors.Is(err, os.ErrNotExist) {
		return hole, err
	}
	// A reset removes the files before it forgets their segments, so wait for its end.
	l.head.Lock()
	defer l.head.Unlock()
	return l.scrubSegment(ctx, seq, unpaced)
}

// scrubSegment is like Scrub, but the caller may hold l.head.
func (l *Log) scrubSegment(ctx context.Context, seq uint64, pace func(context.Context, int) error) (*Hole, error) {
	for {
		if _, hole, err := l.scrubFrom(ctx, seq, 0, 0, pace); err != errChanged {
			return hole, err
		}
	}
}

// errChanged means that the log was truncated or repaired during a scrub, which so proves nothing.
var errChanged = errors.New("the log changed during the scrub")

// ScrubTail is like Scrub for roughly the last bytes durable bytes of the log, within the last
// segment. It skips records at or before since. It returns the LSN up to which the log is intact,
// or 0 if that is unknown; pass it as since in the next call.
func (l *Log) ScrubTail(ctx context.Context, bytes int64, since LSN) (LSN, *Hole, error) {
	l.mu.Lock()
	s := l.mu.segs[len(l.mu.segs)-1]
	seq, off := s.seq, s.end-bytes
	l.mu.Unlock()
	intact, hole, err := l.scrubFrom(ctx, seq, off, since, unpaced)
	if err == errChanged {
		err = nil
	}
	return intact, hole, err
}

func unpaced(context.Context, int) error { return nil }

// scrubFrom scrubs a segment and returns the LSN up to which it is intact. It starts at the last
// indexed frame that begins at or before offset off, or at or before LSN since+1.
func (l *Log) scrubFrom(ctx context.Context, seq uint64, off int64, since LSN, pace func(context.Context, int) error) (LSN, *Hole, error) {
	v, ok := l.viewSegment(seq)
	if !ok {
		return 0, nil, nil
	}
	for _, e := range v.index {
		if e.off <= v.end && (e.off <= off || e.prev.LSN <= since) {
			v.from = e
		}
	}
	read := &segment{last: v.from.prev}
	h, err := l.scrub(ctx, v, read, pace)
	if v.skipped && h != nil && err == nil {
		read, err = l.scrubPastHoles(ctx, v, h)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	i := slices.IndexFunc(l.mu.segs, func(s *segment) bool { return s.seq == seq })
	if i < 0 || l.mu.closed || l.mu.cuts != v.cuts || l.mu.filled != v.filled {
		return 0, nil, cmp.Or(ctx.Err(), errChanged)
	}
	if v.from.off == segmentHeaderSize && err == nil {
		l.recordScrub(l.mu.segs[i], read, h)
	}
	if h != nil || err != nil {
		return 0, h, err
	}
	return v.last.LSN, nil, nil
}

// segmentView is a point-in-time copy of a segment's metadata.
type segmentView struct {
	segment
	cuts, filled uint64
	from         indexEntry // where to begin
}

func (l *Log) viewSegment(seq uint64) (segmentView, bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, s := range l.mu.segs {
		if s.seq != seq || l.mu.closed {
			continue
		}
		v := segmentView{segment: *s, cuts: l.mu.cuts, filled: l.mu.filled}
		v.index, v.from = slices.Clone(s.index), indexEntry{prev: s.prev, off: segmentHeaderSize}
		return v, true
	}
	return segmentView{}, false
}

// scrub returns the first hole in v, and adds the frames before it to read.
func (l *Log) scrub(ctx context.Context, v segmentView, read *segment, pace func(context.Context, int) error) (*Hole, error) {
	head, err := readSegmentFile(l.o.FS, l.o.Dir, v.seq)
	if err != nil {
		return nil, err
	}
	made := segmentHead{Identity: l.o.Identity, Seq: v.seq, Prev: v.prev, Created: v.created}
	if head.state != headGood || head.check(&l.o.Identity) != nil || head.head.Prev != v.prev {
		return &Hole{From: v.prev, To: v.prev, Seq: v.seq, File: v.path, Found: "an invalid segment header", Proof: "the segment is in use",
			off: segmentHeaderSize, cont: segmentHeaderSize, rebuildHeader: true, header: made, cuts: v.cuts}, nil
	}
	f, err := l.o.FS.Open(v.path)
	if err != nil {
		return nil, fmt.Errorf("open segment %s: %w", v.path, err)
	}
	defer f.Close()
	if read.size = head.size; v.skipped {
		v.end = head.size // a repair may have extended the file
	}
	w := newFrameWalker(f, v.end, v.from.off, v.from.prev, MaxFrameBytes)
	for w.pos.LSN < v.last.LSN {
		st, err := w.peek()
		if err != nil {
			return nil, fmt.Errorf("read segment %s at offset %d: %w", v.path, w.off, err)
		}
		if st.unsupported != nil {
			return nil, corruptFrameError(v.path, w, st, "")
		}
		if st.found != foundFrame {
			return holeInOpenLog(v, w, st)
		}
		read.addFrame(st.head, w.off, w.off+st.size)
		w.advance(st)
		if err := pace(ctx, int(st.size)); err != nil {
			return nil, err
		}
	}
	if w.pos != v.last {
		return v.holeFrom(v.from, "frames that lead to "+w.pos.String()), nil
	}
	return nil, nil
}

// holeFrom returns a hole that reaches to the end of the segment.
func (v segmentView) holeFrom(at indexEntry, found string) *Hole {
	h := &Hole{From: at.prev, Seq: v.seq, File: v.path, Found: found, off: at.off, last: v.last, cuts: v.cuts}
	h.extendToSegmentEnd()
	if !v.skipped {
		h.cont, h.end = v.end, v.end
		h.Proof = fmt.Sprintf("the log was written up to offset %d", v.end)
	}
	return h
}

// holeInOpenLog returns the hole at the walker's offset in an open log. It ends at the next valid
// frame, or else at the known end of the segment.
func holeInOpenLog(v segmentView, w *frameWalker, st peekedFrame) (*Hole, error) {
	h := v.holeFrom(indexEntry{prev: w.pos, off: w.off}, st.why)
	from := w.off
	if st.headOK {
		from = st.off + st.head.Size()
	}
	win := &fileWindow{f: w.win.f, limit: v.end}
	l, err := findValidFrameAfter(win, v.path, from, w.pos.LSN+1)
	if err != nil || l == nil || l.Last > v.last.LSN {
		return h, err
	}
	return h, h.endAtFrame(win, l)
}

// Fill repairs a hole found by Scrub, as the function [Fill] does for a closed log. Readers are not
// blocked; appends to the same segment wait while the frames are written. It is not an error if the
// segment has since been trimmed or truncated.
func (l *Log) Fill(h Hole, r io.Reader, saveDir string) error {
	l.fills.Lock()
	defer l.fills.Unlock()
	if !l.holeIsCurrent(h) {
		return nil
	}
	staged, err := stageRepair(l.dir, h, r, MaxFrameBytes) // a slow r blocks no other operation
	if err == nil {
		err = staged.distributePadding(h)
	}
	if err != nil {
		return errors.Join(err, staged.drop(l.dir))
	}
	l.head.Lock() // prevents trimming and truncation
	defer l.head.Unlock()
	if !l.holeIsCurrent(h) {
		return staged.drop(l.dir)
	}
	if err := l.Failed(); err != nil {
		return errors.Join(err, staged.drop(l.dir))
	}
	if err := saveHole(l.o.FS, h, saveDir); err != nil {
		return fmt.Errorf("save a copy of the damaged data: %w", err)
	}
	grows := l.blockAppends(h)
	if grows {
		defer l.app.Unlock()
	}
	if !l.holeIsCurrent(h) { // blockAppends may have released head
		return staged.drop(l.dir)
	}
	l.invalidateIndex(h)
	if err := l.writeRepair(h, staged, grows); err != nil {
		return fmt.Errorf("repair %s: %w", h.File, err)
	}
	l.invalidateIndex(h)
	l.o.Logger.Warn("log repaired", "file", h.File, "offset", h.off, "from", uint64(h.From.LSN)+1, "to", uint64(h.To.LSN), "frames", len(staged.sizes), "found", h.Found)
	return staged.drop(l.dir)
}

// holeIsCurrent reports whether h still applies: the log has not been truncated or reset since h
// was found, and still has its segment.
func (l *Log) holeIsCurrent(h Hole) bool {
	v, ok := l.viewSegment(h.Seq)
	return ok && v.cuts == h.cuts && v.prev.LSN <= h.From.LSN && v.last.LSN >= h.To.LSN && v.path == h.File
}

// blockAppends acquires l.app if the hole is in the current segment, and reports whether it did.
// The end of the hole may share a block with the next frame, and a syncWriter writes whole blocks.
// The caller must hold l.head, which is released briefly to respect the lock order.
func (l *Log) blockAppends(h Hole) bool {
	l.mu.Lock()
	grows := l.mu.segs[len(l.mu.segs)-1].seq == h.Seq
	l.mu.Unlock()
	if !grows {
		return false
	}
	l.head.Unlock()
	l.app.Lock()
	l.head.Lock()
	if l.app.file != nil && l.app.seg.seq == h.Seq {
		return true
	}
	l.app.Unlock() // the log has rotated in the meantime
	return false
}

// writeRepair writes the staged frames. If they go into the current segment (grows), an error fails
// the log, because appends use the same file (R10).
func (l *Log) writeRepair(h Hole, s stagedRepair, grows bool) error {
	if grows {
		if err := l.Failed(); err != nil {
			return err
		}
		l.busySince.Store(time.Now().UnixNano())
		defer l.busySince.Store(0)
		if err := s.fillHole(l.dir, l.app.file, h); err != nil {
			return l.fail(err)
		}
		return nil
	}
	f, err := l.o.FS.OpenReadWrite(h.File, vfs.WriteCategoryUnspecified)
	if err != nil {
		return err
	}
	return errors.Join(s.fillHole(l.dir, f, h), f.Close())
}

// invalidateIndex drops the index entries inside a hole, because the repair may shift frames by a
// few bytes. No reader is positioned there, since those frames are corrupt.
func (l *Log) invalidateIndex(h Hole) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.mu.filled++
	for _, s := range l.mu.segs {
		if s.seq != h.Seq {
			continue
		}
		var keep []indexEntry
		for _, e := range s.index {
			if e.off <= h.off || e.off >= h.cont {
				keep = append(keep, e)
			}
		}
		s.index = keep
	}
}
