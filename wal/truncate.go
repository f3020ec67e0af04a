package wal

import "fmt"

// SaveOptions configure how a suffix is saved before it is removed from the log (R9).
type SaveOptions struct {
	Dir    string // directory for saved suffixes, created if missing; if empty, Reset saves nothing
	Reason string // recorded in the metadata
	Known  LSN    // for Reset: frames up to here are in the new history and need not be saved
	Leave  int64  // bytes that must remain free after the copy; 0 disables the check
}

// TruncateTail removes all frames after to, which must be the end of a frame in this log. It first
// saves an exact, synced copy of them in o.Dir (R9). Readers that have read a removed frame get
// ErrDiverged. The operation is atomic across crashes, and a repeated call reuses the saved copy.
// It does nothing if to is the end of the log.
//
// It returns ErrGap, ErrDiverged or ErrTrimmed if to is not a frame end in this log. It may also
// return ErrWriterOpen, ErrNotSaved or ErrFailed.
func (l *Log) TruncateTail(to Position, o SaveOptions) (Diverged, error) {
	l.app.Lock()
	defer l.app.Unlock()
	l.head.Lock()
	defer l.head.Unlock()
	if err := l.checkWritable(false); err != nil {
		return Diverged{}, err
	}
	if err := l.checkPosition(to); err != nil || to == l.End() {
		return Diverged{}, err
	}
	if o.Dir == "" {
		return Diverged{}, fmt.Errorf("truncate the log to %v: no directory to save the suffix in", to)
	}
	d, err := l.saveDiverged(to, o)
	if err != nil {
		return Diverged{}, err
	}
	if err := l.truncate(to); err != nil {
		return d, l.fail(fmt.Errorf("truncate the log to %v: %w", to, err))
	}
	l.o.Logger.Warn("log truncated; the removed records were saved", "from", uint64(to.LSN)+1, "to", uint64(d.To.LSN), "records", d.Records, "path", d.Path, "reason", o.Reason)
	return d, nil
}

// checkPosition returns an error unless a frame of the log ends at p.
func (l *Log) checkPosition(p Position) error {
	got, err := l.PositionAt(p.LSN)
	switch {
	case err != nil:
		return err
	case got.LSN != p.LSN:
		return fmt.Errorf("%w: no frame ends at LSN %d; the previous frame ends at %d", ErrGap, p.LSN, got.LSN)
	case got != p:
		return fmt.Errorf("%w: the log has %v, not %v", ErrDiverged, got, p)
	}
	return nil
}

// truncate removes all frames after to. The caller must hold l.app and l.head.
func (l *Log) truncate(to Position) error {
	if err := l.prep.discardNext(); err != nil {
		return err
	}
	seg, off, err := l.offsetOf(to)
	if err != nil {
		return err
	}
	note := intentMarker{Op: intentCut, To: to, Seq: seg.seq}
	if err := l.dir.writeMarker(intentFile, note); err != nil {
		return err
	}
	used := l.truncateInMemory(to, seg, off)
	if err := l.closeLastSegment(); err != nil {
		return err
	}
	if err := l.openLastSegment(seg); err != nil {
		return err
	}
	if err := truncateFiles(l.dir, l.app.file, seg.seq, off, used+HeaderSize); err != nil {
		return err
	}
	l.requestNextSegment()
	return l.dir.removeMarker(intentFile)
}

// offsetOf returns the segment and the file offset of position to.
func (l *Log) offsetOf(to Position) (*segment, int64, error) {
	l.mu.Lock()
	s := l.mu.segs[0]
	for _, next := range l.mu.segs[1:] {
		if next.prev.LSN <= to.LSN {
			s = next
		}
	}
	e, end := s.seek(to.LSN), s.end
	l.mu.Unlock()
	f, err := l.o.FS.Open(s.path)
	if err != nil {
		return nil, 0, fmt.Errorf("open segment %s: %w", s.path, err)
	}
	defer f.Close()
	w := newFrameWalker(f, end, e.off, e.prev, MaxFrameBytes)
	if err := walkTo(s.path, w, to); err != nil {
		return nil, 0, err
	}
	return s, w.off, nil
}

// truncateInMemory moves the end of the log, as readers see it, back to position to. It returns the
// previous end offset of seg.
func (l *Log) truncateInMemory(to Position, seg *segment, off int64) (used int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	used = seg.end
	for l.mu.segs[len(l.mu.segs)-1] != seg {
		l.mu.segs = l.mu.segs[:len(l.mu.segs)-1]
	}
	seg.truncate(to, off)
	l.mu.tail.truncate(to.LSN)
	l.mu.end, l.mu.durable = to, to
	if l.mu.epochs.End.LSN > to.LSN {
		l.mu.epochs = l.mu.epochs.until(to)
	}
	l.mu.cuts++
	for r := range l.mu.readers {
		if r.pos.LSN > to.LSN && r.err == nil {
			r.err = fmt.Errorf("%w: LSN %d was read, but the log was truncated to LSN %d", ErrDiverged, r.pos.LSN, to.LSN)
		}
	}
	l.wakeReaders()
	return used
}

// Reset discards the whole log and restarts it after to, the position of a snapshot that replaces
// it. All readers get ErrDiverged. Reset is idempotent, and atomic across crashes.
//
// If o.Dir is set, Reset first saves the frames that the new history may lack (R9). These are the
// frames after o.Known, or after to if the log contains that position and it is later.
func (l *Log) Reset(to Position, o SaveOptions) error {
	l.app.Lock()
	defer l.app.Unlock()
	l.head.Lock()
	defer l.head.Unlock()
	if err := l.checkWritable(false); err != nil {
		return err
	}
	if l.Start() == to && l.End() == to {
		return nil
	}
	if _, err := l.saveForReset(to, o); err != nil {
		return err
	}
	if err := l.reset(to); err != nil {
		return l.fail(fmt.Errorf("reset the log to %v: %w", to, err))
	}
	l.o.Logger.Info("log reset", "epoch", uint64(to.Epoch), "lsn", uint64(to.LSN), "reason", o.Reason)
	return nil
}

// Save makes the copy that Reset would make; a later Reset reuses it. This lets the caller detect a
// lack of disk space while the old log is still intact. It returns the zero Diverged if there is
// nothing to save.
func (l *Log) Save(to Position, o SaveOptions) (Diverged, error) {
	l.app.Lock()
	defer l.app.Unlock()
	l.head.Lock()
	defer l.head.Unlock()
	if err := l.checkWritable(false); err != nil {
		return Diverged{}, err
	}
	return l.saveForReset(to, o)
}

func (l *Log) saveForReset(to Position, o SaveOptions) (Diverged, error) {
	if o.Dir == "" {
		return Diverged{}, nil
	}
	from := l.Start()
	if l.checkPosition(to) == nil {
		from = to
	}
	if o.Known > from.LSN {
		known, err := l.PositionAt(o.Known)
		if err != nil {
			return Diverged{}, err
		}
		from = known
	}
	if from == l.End() {
		return Diverged{}, nil
	}
	return l.saveDiverged(from, o)
}

// reset replaces all files with one empty segment. The caller must hold l.app and l.head.
func (l *Log) reset(to Position) error {
	if err := l.prep.discardNext(); err != nil {
		return err
	}
	l.prep.forgetSpares()
	note := intentMarker{Op: intentReset, To: to, Seq: l.app.seg.seq + 1}
	if err := l.dir.writeMarker(intentFile, note); err != nil {
		return err
	}
	if err := l.closeLastSegment(); err != nil {
		return err
	}
	s, err := redoReset(l.dir, l.o, note)
	if err != nil {
		return err
	}
	l.resetInMemory(s)
	if err := l.openLastSegment(s); err != nil {
		return err
	}
	l.requestNextSegment()
	return l.dir.removeMarker(intentFile)
}

// resetInMemory replaces the log that readers see with the empty segment s.
func (l *Log) resetInMemory(s *segment) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.mu.segs = []*segment{s}
	l.mu.tail = tailCache{limit: l.o.MemoryBytes}
	l.mu.end, l.mu.durable = s.prev, s.prev
	l.mu.epochs = Epochs{End: s.prev}
	l.mu.cuts++
	for r := range l.mu.readers {
		if r.err == nil {
			r.err = fmt.Errorf("%w: the log was reset to LSN %d", ErrDiverged, s.prev.LSN)
		}
	}
	l.wakeReaders()
}
