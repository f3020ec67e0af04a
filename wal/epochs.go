package wal

import (
	"errors"
	"slices"
	"sort"
)

// Opening is where an epoch begins in a history. One node alone writes in an epoch (R2), so logs with an equal opening go on alike until one of them leaves the epoch.
type Opening struct {
	After Position `json:"after"` // where the epoch before ended: histories part here
	First Position `json:"first"` // end of the epoch's first frame
}

// Epochs is the history of epochs up to End: the openings without a gap, the newest last. Older ones may be unknown.
type Epochs struct {
	End  Position  `json:"end"`
	List []Opening `json:"list"`
}

// maxOpenings is how many openings are remembered, the newest.
const maxOpenings = 1000

// Common returns up to where two histories are surely the same, 0 if nothing proves it.
func (e Epochs) Common(o Epochs) LSN {
	for i, x := range slices.Backward(e.List) {
		if j := slices.Index(o.List, x); j >= 0 {
			return min(e.left(i), o.left(j))
		}
	}
	return 0
}

// left is where the history leaves the epoch that List[i] opens.
func (e Epochs) left(i int) LSN {
	if i+1 < len(e.List) {
		return e.List[i+1].After.LSN
	}
	return e.End.LSN
}

// until is the history up to a position that lies on it.
func (e Epochs) until(end Position) Epochs {
	n := len(e.List)
	for n > 0 && e.List[n-1].First.LSN > end.LSN {
		n--
	}
	return Epochs{End: end, List: slices.Clone(e.List[max(0, n-maxOpenings):n])}
}

// Epochs returns the history of epochs up to the durable end of the log. It reaches back beyond the log's start: see keepEpochs.
func (l *Log) Epochs() (Epochs, error) {
	for {
		l.mu.Lock()
		known, start, end, cuts := l.mu.epochs, l.mu.segs[0].prev, l.mu.durable, l.mu.cuts
		l.mu.Unlock()
		if known.End.LSN < start.LSN { // what is between left the log without a note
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

// epochsUntil looks in the log for the epochs that began behind what is known.
func (l *Log) epochsUntil(known Epochs, end Position) (Epochs, error) {
	at, list := known.End, slices.Clip(known.List)
	for at.Epoch < end.Epoch {
		next, err := l.nextOpening(at)
		if err != nil {
			return known, err
		}
		at, list = next.First, append(list, next)
	}
	return Epochs{End: end, List: list}.until(end), nil
}

// nextOpening finds the epoch that follows that of at. The durable log must have one.
func (l *Log) nextOpening(at Position) (next Opening, err error) {
	l.mu.Lock()
	next, ok := l.mu.tail.opening(at)
	from := l.lastKnownOf(at)
	l.mu.Unlock()
	if ok {
		return next, nil
	}
	err = l.scan(from.LSN, func(w *walker, st step) bool {
		next = Opening{After: w.pos, First: st.head.End()}
		return st.found == foundFrame && st.head.Epoch > at.Epoch
	})
	return next, err
}

// lastKnownOf returns the last position in the epoch of at that is known without reading: epochs only rise along the log. The next epoch begins in the segment that goes on from there. Log.mu is held.
func (l *Log) lastKnownOf(at Position) Position {
	n := sort.Search(len(l.mu.segs), func(i int) bool { return l.mu.segs[i].prev.Epoch > at.Epoch })
	if n == 0 {
		return at // trimmed meanwhile
	}
	known := l.mu.segs[n-1].lastPlace(func(p Position) bool { return p.Epoch <= at.Epoch }).prev
	if known.LSN < at.LSN {
		return at
	}
	return known
}

// keepEpochs notes the history of epochs up to the log's next start: what the log forgets, the note keeps. Without it nothing is lost but proofs, and where there is none, a log that gives way to a
// snapshot is saved as a whole.
func (l *Log) keepEpochs(start Position) {
	e, err := l.Epochs()
	if err == nil {
		err = l.dir.writeNote(noteEpochs, e.until(start))
	}
	if err != nil {
		l.o.Logger.Warn("cannot save the epoch history", "start", uint64(start.LSN), "error", err)
	}
}

// Inherit takes over the history of epochs of another log, which holds this one's start: a snapshot from there has taken the place of what was here.
func (l *Log) Inherit(e Epochs) error {
	l.head.Lock()
	defer l.head.Unlock()
	l.mu.Lock()
	e = e.until(l.mu.segs[0].prev)
	l.mu.epochs = e
	l.mu.Unlock()
	return l.dir.writeNote(noteEpochs, e)
}

// openEpochs reads the note, which counts if its end lies on this log: equal positions have equal histories. Another program may have cut or replaced the log without it.
func (l *Log) openEpochs() error {
	l.mu.epochs = Epochs{End: l.Start()}
	var e Epochs
	ok, err := readNote(l.o.FS, l.o.Dir, noteEpochs, &e)
	if errors.Is(err, ErrCorrupt) {
		l.o.Logger.Warn("epoch history file is corrupt, ignoring it", "error", err)
		return nil
	}
	if ok && l.has(e.End) == nil {
		l.mu.epochs = e
	}
	return err
}
