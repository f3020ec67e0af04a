package wal

import (
	"bytes"
	"errors"
	"fmt"
	"os"
)

// walk reads the frames of a segment. It rereads invalid data before reporting it, because a
// running daemon may be writing there.
func (v *verifier) walk(w *frameWalker, s segmentFile, row *SegmentReport, files []segmentFile, last bool) error {
	base := v.rep.Bytes
	for tries := 0; ; {
		st, err := w.peek()
		if err != nil {
			return fmt.Errorf("read segment %s at offset %d: %w", s.path, w.off, err)
		}
		if st.found == foundFrame {
			tries = 0
			if err := v.verifyFrame(w, st, row); err != nil {
				return err
			}
			v.rep.Bytes = base + row.Bytes
			continue
		}
		done, err := v.handleChainEnd(w, s, st, row, files, last, tries)
		if err != nil || done {
			v.rep.Bytes = base + s.size
			v.o.Progress(v.rep.Bytes, v.total)
			return err
		}
		tries++
		w.win.invalidate()
	}
}

// verifyRecords checks the records of a valid frame, and passes it on.
func (v *verifier) verifyRecords(w *frameWalker, st peekedFrame, row *SegmentReport) error {
	if st.head.Last() <= v.o.After {
		return nil
	}
	f := st.copyFrame(nil)
	if err := f.Each(func(Record) error { return nil }); err != nil {
		v.addProblem(&CorruptError{File: row.File, Offset: st.off, Expected: fmt.Sprintf("the records %d to %d", f.First, f.Last()), Found: err.Error(), Good: w.pos, Advice: adviseRepair})
		row.State = stateDamaged
		return nil
	}
	return v.o.OnFrame(f)
}

// verifyFrame checks a valid frame and advances past it.
func (v *verifier) verifyFrame(w *frameWalker, st peekedFrame, row *SegmentReport) error {
	f := st.head
	if err := v.verifyRecords(w, st, row); err != nil {
		return err
	}
	if err := v.verifyJoinMark(w, st, row); err != nil {
		return err
	}
	before := w.off
	w.advance(st)
	if row.FirstEpoch == 0 {
		row.FirstEpoch = f.Epoch
	}
	row.LastEpoch, row.Last, row.Bytes = f.Epoch, f.Last(), w.off
	row.Frames, row.Records = row.Frames+1, row.Records+uint64(f.Count)
	v.rep.Frames, v.rep.Records = v.rep.Frames+1, v.rep.Records+uint64(f.Count)
	if before/readChunk != w.off/readChunk {
		v.o.Progress(v.rep.Bytes, v.total)
	}
	return nil
}

// verifyJoinMark checks every byte of the join mark before a frame. Following the chain needs only
// the mark's first header, so recovery ignores corruption in the rest. But recovery relies on the
// second header if the first is corrupt, so its loss is reported.
func (v *verifier) verifyJoinMark(w *frameWalker, st peekedFrame, row *SegmentReport) error {
	if !st.joined {
		return nil
	}
	for again := true; ; again = false {
		b, err := w.win.bytes(w.off, int(st.off-w.off))
		if err != nil {
			return fmt.Errorf("read segment %s at offset %d: %w", row.File, w.off, err)
		}
		if j, ok := decodeJoinMark(b); ok && bytes.Equal(b, j.append(nil)) {
			return nil
		}
		if !again {
			break
		}
		w.win.invalidate() // a daemon may be writing
	}
	v.addProblem(&CorruptError{File: row.File, Offset: w.off, Expected: fmt.Sprintf("a join mark of %d bytes before LSN %d", st.off-w.off, st.head.First), Found: "a corrupt one",
		Good: w.pos, Advice: "no record is missing; check the health of the disk"})
	row.State = stateDamaged
	return nil
}

// handleChainEnd evaluates an offset at which no frame continues the chain. It returns false if the
// caller should reread that offset.
func (v *verifier) handleChainEnd(w *frameWalker, s segmentFile, st peekedFrame, row *SegmentReport, files []segmentFile, last bool, tries int) (bool, error) {
	bad, err := v.checkSegmentEnd(w, s, st, files, last)
	if err != nil || bad == nil {
		return true, err
	}
	if tries < verifyTries {
		return false, nil
	}
	if now, err := readSegmentFile(v.fs, v.dir, s.seq); errors.Is(err, os.ErrNotExist) || err == nil && now.head != s.head {
		row.State = stateTrimmed
		return true, nil
	}
	row.State = stateDamaged
	if last {
		v.rep.Tail = TailDamaged
	}
	v.addProblem(bad)
	return true, nil
}

// rotatedAt reports whether a running daemon has started segment seq at pos since the files were
// listed.
func (v *verifier) rotatedAt(seq uint64, pos Position) bool {
	now, err := readSegmentFile(v.fs, v.dir, seq)
	if err != nil || now.state != headGood || now.check(&v.rep.Identity) != nil || now.head.Prev != pos {
		return false
	}
	v.newSegment = &now
	return true
}

// checkSegmentEnd returns the problem at the end of a segment, if any. For the last segment, it
// applies recovery's decision and sets Report.Tail.
func (v *verifier) checkSegmentEnd(w *frameWalker, s segmentFile, st peekedFrame, files []segmentFile, last bool) (problem, err error) {
	if !last {
		next := files[int(s.seq-files[0].seq)+1]
		if w.pos.LSN < next.head.Prev.LSN {
			return corruptFrameError(s.path, w, st, fmt.Sprintf("%s starts after %v", next.path, next.head.Prev)), nil
		}
		return nil, nil
	}
	if st.unsupported != nil {
		return corruptFrameError(s.path, w, st, ""), nil
	}
	if v.rotatedAt(s.seq+1, w.pos) {
		v.rep.Tail = TailOpen
		return nil, nil
	}
	t := tailEvidence{Good: w.pos, Found: st.found, Mark: v.mark}
	if t.NeverWhole, err = provablyTorn(&w.win, st); err != nil {
		return nil, err
	}
	r := recoverer{o: Options{FS: v.fs}, mark: v.mark}
	if t.Later, err = r.searchPastEnd(s, w, st, files[int(s.seq-files[0].seq)+1:]); err != nil {
		return nil, err
	}
	if t.Lost, err = findLostSegment(v.fs, v.dir, s.seq); err != nil {
		return nil, err
	}
	if t.Shortened, err = isShortened(Options{FS: v.fs, Dir: v.dir}, s.seq, w, st); err != nil {
		return nil, err
	}
	switch d := decideTail(t); {
	case d.Action == actionRefuse:
		return corruptFrameError(s.path, w, st, d.Proof), nil
	case d.Action == actionCut:
		v.rep.Tail = TailLive
	case v.mark != nil && *v.mark == w.pos:
		v.rep.Tail = TailClean
	default:
		v.rep.Tail = TailOpen
	}
	return nil, nil
}
