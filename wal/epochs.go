package wal

import (
	"errors"
	"slices"
	"sort"
)

// EpochBoundary marks the start of an epoch in a history. Only one node writes in an epoch (R2), so
// two logs that share a boundary are identical until the epoch ends in one of them.
type EpochBoundary struct {
	After Position `json:"after"` // end of the previous epoch, where histories can diverge
	First Position `json:"first"` // end of the epoch's first frame
}

// Epochs is the epoch history up to End. List holds consecutive boundaries, newest last. Older
// boundaries may be unknown.
type Epochs struct {
	End  Position        `json:"end"`
	List []EpochBoundary `json:"list"`
}

// maxEpochBoundaries is how many of the most recent boundaries are kept.
const maxEpochBoundaries = 1000

// Common returns the LSN up to which two histories are provably identical, or 0 if they share no
// known boundary.
func (e Epochs) Common(o Epochs) LSN {
	for i, x := range slices.Backward(e.List) {
		if j := slices.Index(o.List, x); j >= 0 {
			return min(e.epochEnd(i), o.epochEnd(j))
		}
	}
	return 0
}

// epochEnd returns the last LSN of the epoch that starts at List[i].
func (e Epochs) epochEnd(i int) LSN {
	if i+1 < len(e.List) {
		return e.List[i+1].After.LSN
	}
	return e.End.LSN
}

// until returns the history up to end, which must be a position in it.
func (e Epochs) until(end Position) Epochs {
	n := len(e.List)
	for n > 0 && e.List[n-1].First.LSN > end.LSN {
		n--
	}
	return Epochs{End: end, List: slices.Clone(e.List[max(0, n-maxEpochBoundaries):n])}
}

// Epochs returns the epoch history up to the durable end of the log. It includes epochs that have
// been trimmed from the log; see persistEpochs.
func (l *Log) Epochs() (Epochs, error) {
	for {
		l.mu.Lock()
		known, start, end, cuts := l.mu.epochs, l.mu.segs[0].prev, l.mu.durable, l.mu.cuts
		l.mu.Unlock()
		if known.End.LSN < start.LSN { // the gap was trimmed without recording its epochs
			known = Epochs{End: start}
		}
		e, err := l.epochsUntil(known, end)
		if errors.Is(err, ErrTrimmed) {
			continue
		}
		l.mu.Lock()
		same := cuts == l.mu.cuts
		if same && err == nil && l.mu.epochs.End.LSN < e.End.LSN {
			l.mu.epochs = e
		}
		l.mu.Unlock()
		if same {
			return e, err
		}
	}
}

// epochsUntil extends known up to end by searching the log for newer epochs.
func (l *Log) epochsUntil(known Epochs, end Position) (Epochs, error) {
	at, list := known.End, slices.Clip(known.List)
	for at.Epoch < end.Epoch {
		next, err := l.nextEpochBoundary(at)
		if err != nil {
			return known, err
		}
		at, list = next.First, append(list, next)
	}
	return Epochs{End: end, List: list}.until(end), nil
}

// nextEpochBoundary returns the start of the first epoch after at.Epoch. The durable part of the
// log must contain one.
func (l *Log) nextEpochBoundary(at Position) (next EpochBoundary, err error) {
	l.mu.Lock()
	next, ok := l.mu.tail.nextEpochBoundary(at)
	from := l.lastIndexedInEpoch(at)
	l.mu.Unlock()
	if ok {
		return next, nil
	}
	err = l.scan(from.LSN, func(w *frameWalker, st peekedFrame) bool {
		next = EpochBoundary{After: w.pos, First: st.head.End()}
		return st.found == foundFrame && st.head.Epoch > at.Epoch
	})
	return next, err
}

// lastIndexedInEpoch returns the last position in at.Epoch that is known without reading a file. It
// relies on epochs never decreasing along the log. The next epoch starts in the segment that
// continues from the result. The caller must hold l.mu.
func (l *Log) lastIndexedInEpoch(at Position) Position {
	n := sort.Search(len(l.mu.segs), func(i int) bool { return l.mu.segs[i].prev.Epoch > at.Epoch })
	if n == 0 {
		return at // trimmed meanwhile
	}
	known := l.mu.segs[n-1].lastIndexEntryWhere(func(p Position) bool { return p.Epoch <= at.Epoch }).prev
	if known.LSN < at.LSN {
		return at
	}
	return known
}

// persistEpochs writes the epoch history up to start, the log's start after the coming trim, to the
// epochs marker. A failure loses no data, only the proof of a common prefix. Without that proof, a
// log that is replaced by a snapshot is saved in full.
func (l *Log) persistEpochs(start Position) {
	e, err := l.Epochs()
	if err == nil {
		err = l.dir.writeMarker(epochsFile, e.until(start))
	}
	if err != nil {
		l.o.Logger.Warn("cannot save the epoch history", "start", uint64(start.LSN), "error", err)
	}
}

// Inherit adopts the epoch history of another log after a snapshot from that log's node has been
// installed. The other history must contain this log's start.
func (l *Log) Inherit(e Epochs) error {
	l.head.Lock()
	defer l.head.Unlock()
	l.mu.Lock()
	e = e.until(l.mu.segs[0].prev)
	l.mu.epochs = e
	l.mu.Unlock()
	return l.dir.writeMarker(epochsFile, e)
}

// openEpochs loads the epochs marker. Another program may have truncated or replaced the log
// without updating it, so it is used only if its end is a position in this log (equal positions
// imply equal histories).
func (l *Log) openEpochs() error {
	l.mu.epochs = Epochs{End: l.Start()}
	var e Epochs
	ok, err := readMarker(l.o.FS, l.o.Dir, epochsFile, &e)
	if errors.Is(err, ErrCorrupt) {
		l.o.Logger.Warn("epoch history file is corrupt, ignoring it", "error", err)
		return nil
	}
	if ok && l.checkPosition(e.End) == nil {
		l.mu.epochs = e
	}
	return err
}
