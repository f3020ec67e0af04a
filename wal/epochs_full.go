package wal

import (
	"errors"
	"slices"
)

// fullEpochs is the content of fullEpochsFile. A node needs its epochs and their first frames at
// each start and promotion, and this lets it have them without reading the skipped segments. It can
// be computed from the log, so a corrupt or stale file is ignored.
type fullEpochs struct {
	Epochs  Epochs        `json:"epochs"`  // up to the start of a segment
	Offsets map[LSN]int64 `json:"offsets"` // of the first frames, by EpochBoundary.After
}

// readFullEpochs loads the marker, if it ends where one of the files begins.
func (r *recoverer) readFullEpochs(files []segmentFile) error {
	var saved fullEpochs
	ok, err := readMarker(r.o.FS, r.o.Dir, fullEpochsFile, &saved)
	if errors.Is(err, ErrCorrupt) {
		return nil
	}
	if ok && slices.ContainsFunc(files, func(f segmentFile) bool { return f.head.Prev == saved.Epochs.End }) {
		r.saved = saved
	}
	return err
}

// SaveEpochs records the epochs that begin in full segments, so that Open can skip those segments
// too. It writes nothing if all of them are recorded.
func (l *Log) SaveEpochs() error {
	l.head.Lock()
	defer l.head.Unlock()
	l.mu.Lock()
	recorded, end := l.mu.segs[0].prev, l.mu.segs[len(l.mu.segs)-1].prev
	if slices.ContainsFunc(l.mu.segs, func(s *segment) bool { return s.prev == l.head.epochsSaved }) {
		recorded = l.head.epochsSaved
	}
	usable := !l.mu.closed && l.mu.failed == nil && end.LSN <= l.mu.durable.LSN
	l.mu.Unlock()
	if recorded.Epoch == end.Epoch || !usable {
		return nil
	}
	e, err := l.Epochs()
	if err != nil {
		return err
	}
	next := fullEpochs{Epochs: e.until(end), Offsets: map[LSN]int64{}}
	for _, b := range next.Epochs.List {
		if _, off, ok := l.skippedBoundary(b); ok {
			next.Offsets[b.After.LSN] = off
		} else if b.After.LSN >= l.Start().LSN {
			if _, next.Offsets[b.After.LSN], err = l.offsetOf(b.After); err != nil {
				return err
			}
		}
	}
	if err := l.dir.writeMarker(fullEpochsFile, next); err != nil {
		return err
	}
	l.head.epochsSaved = end
	return nil
}

// skippedBoundary returns the file and the saved offset of a boundary in a skipped segment.
func (l *Log) skippedBoundary(b EpochBoundary) (path string, off int64, ok bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	s := l.segmentOf(b.First.LSN)
	off, ok = l.saved.Offsets[b.After.LSN]
	return s.path, off, ok && s.skipped && s.prev.LSN <= b.After.LSN
}

// skippedFirstFrame returns the frame that contains lsn if it begins an epoch in a skipped segment,
// and otherwise nil. The saved hash proves that it belongs to this history.
func (l *Log) skippedFirstFrame(lsn LSN) (f *Frame) {
	list := l.saved.Epochs.List
	i := slices.IndexFunc(list, func(b EpochBoundary) bool { return b.After.LSN < lsn && lsn <= b.First.LSN })
	if i < 0 {
		return nil
	}
	path, off, ok := l.skippedBoundary(list[i])
	if !ok {
		return nil
	}
	// After a failure, the caller reads the whole segment and reports any damage.
	_ = l.scanSegment(path, indexEntry{prev: list[i].After, off: off}, off+readAhead, func(_ *frameWalker, st peekedFrame) bool {
		if st.found == foundFrame && st.head.End() == list[i].First {
			f = st.copyFrame(&l.dec)
		}
		return true
	})
	return f
}
