package wal

import (
	"errors"
	"fmt"
	"os"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/internal/base/failpoint"
)

// recoverLastSegment reads the last segment in use and keeps, truncates or rejects its tail (R8).
// trailing holds the later files, which have no valid header.
func (r *recoverer) recoverLastSegment(s segmentFile, trailing []segmentFile) error {
	f, w, seg, err := r.openSegment(s)
	if err != nil {
		return err
	}
	defer f.Close()
	st, err := r.scanFrames(w, seg)
	if err != nil {
		return err
	}
	if st.unsupported != nil {
		return corruptFrameError(seg.path, w, st, "")
	}
	t := tailEvidence{Good: w.pos, Found: st.found, KnownDurable: r.o.KnownDurable, Mark: r.mark}
	if t.NeverWhole, err = provablyTorn(&w.win, st); err != nil {
		return err
	}
	if t.Later, err = r.searchPastEnd(s, w, st, trailing); err != nil {
		return err
	}
	if t.Lost, err = findLostSegment(r.o.FS, r.o.Dir, s.seq); err != nil {
		return err
	}
	if r.o.OnlyCopy {
		if t.Shortened, err = isShortened(r.o, s.seq, w, st); err != nil {
			return err
		}
	}
	for _, b := range trailing {
		if b.state == headBad {
			t.Found, t.NeverWhole = foundBad, false
			st.why += fmt.Sprintf("; %s: %s", b.path, errorDetail(b.err))
		}
	}
	v := decideTail(t)
	if v.Action == actionRefuse {
		return corruptFrameError(seg.path, w, st, v.Proof)
	}
	r.rec.Clean = v.Action == actionKeep && r.mark != nil && *r.mark == w.pos
	if v.Action == actionCut {
		if err := r.recordTailTruncation(seg, w, st, v); err != nil {
			return err
		}
	}
	if err := r.rewriteTail(f, w, v); err != nil {
		return fmt.Errorf("segment %s: %w", seg.path, err)
	}
	return r.removeTrailing(trailing)
}

// searchPastEnd looks for valid frames after the apparent end of the log. It skips the search after
// a clean shutdown.
func (r *recoverer) searchPastEnd(s segmentFile, w *frameWalker, st peekedFrame, trailing []segmentFile) (*validFrameAfter, error) {
	if r.mark != nil && *r.mark == w.pos && st.found == foundZero {
		return nil, nil
	}
	from := w.off // a valid but misplaced frame at this offset counts
	if st.headOK {
		from = st.off + st.head.Size() // skip the corrupt frame's payload, which is client data
	}
	weak, err := findValidFrameAfter(&fileWindow{f: w.win.f, limit: s.size}, s.path, from, w.pos.LSN+1)
	if err != nil || weak != nil && !weak.SameWrite {
		return weak, err
	}
	for _, b := range trailing {
		if l, err := r.searchFile(b, 0, w.pos.LSN+1); err != nil || l != nil {
			return l, err
		}
	}
	return weak, nil
}

func (r *recoverer) searchFile(s segmentFile, from int64, expected LSN) (*validFrameAfter, error) {
	f, err := r.o.FS.Open(s.path)
	if errors.Is(err, os.ErrNotExist) {
		return nil, nil // a running daemon trimmed the file during Verify
	}
	if err != nil {
		return nil, fmt.Errorf("open segment %s: %w", s.path, err)
	}
	defer f.Close()
	l, err := findValidFrameAfter(&fileWindow{f: f, limit: s.size}, s.path, from, expected)
	if err != nil {
		return nil, fmt.Errorf("read segment %s: %w", s.path, err)
	}
	return l, nil
}

// recordTailTruncation records the tail that is about to be truncated. If the tail may have been
// durable, it writes the doubt marker, so that a crash right after the truncation does not look
// like a clean end.
func (r *recoverer) recordTailTruncation(seg *segment, w *frameWalker, st peekedFrame, v tailVerdict) error {
	c := &Cut{File: seg.path, Offset: w.off, After: w.pos, Found: st.why, Harmless: !v.Doubt}
	if st.headOK {
		c.First, c.Last = st.head.First, st.head.Last()
	}
	r.rec.Cut = c
	failpoint.Hit(failpoint.RecoverCut)
	r.o.Logger.Warn("truncating the invalid tail of the log", "file", c.File, "offset", c.Offset, "lsn", w.pos.LSN, "found", c.Found, "doubt", v.Doubt)
	if !v.Doubt {
		return nil
	}
	return r.dir.writeMarker(doubtFile, c)
}

// rewriteTail makes the recovered log durable and zeroes what follows it. After a failed or missing
// sync, the last write may have been read from the page cache, and syncing clean pages has no
// effect. It is therefore rewritten before the sync (R10).
func (r *recoverer) rewriteTail(f vfs.File, w *frameWalker, v tailVerdict) error {
	if r.rec.Clean {
		return nil
	}
	from := w.begin
	if from == segmentHeaderSize {
		from = 0
	}
	for off := from; off < w.off; {
		b, err := w.win.bytes(off, int(min(w.off-off, readChunk)))
		if err != nil || len(b) == 0 {
			return errors.Join(fmt.Errorf("read again at offset %d", off), err)
		}
		if err := writeAt(f, b, off); err != nil {
			return fmt.Errorf("write again at offset %d: %w", off, err)
		}
		off += int64(len(b))
	}
	end := w.off + HeaderSize
	if v.Action == actionCut {
		end = max(end, w.win.limit)
	}
	if err := zeroRange(f, w.off, end); err != nil {
		return fmt.Errorf("clear the tail at offset %d: %w", w.off, err)
	}
	if err := f.Sync(); err != nil {
		return fmt.Errorf("sync: %w", err)
	}
	return nil
}

// removeTrailing removes the files after the last segment in use, in reverse order. It keeps the
// first one if it is a usable preallocated segment.
func (r *recoverer) removeTrailing(trailing []segmentFile) error {
	for i := len(trailing) - 1; i >= 0; i-- {
		b := trailing[i]
		if i == 0 && b.state == headZero && b.size >= r.o.SegmentBytes && b.size <= 2*r.o.SegmentBytes {
			r.next = b.seq
			return nil
		}
		if err := r.dir.remove(segmentName(b.seq)); err != nil {
			return err
		}
	}
	return nil
}
