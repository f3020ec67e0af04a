package feed

import (
	"context"
	"errors"
	"fmt"

	"repld/wal"
)

// LostError says that what follows an ID cannot be told here, and from where one can begin.
type LostError struct {
	GivenUp bool // what was read up to the ID is not in the history any more; else it was trimmed
	ID      ID   // that was asked for
	Begin   ID
}

// Error implements error.
func (e *LostError) Error() string {
	if e.GivenUp {
		return fmt.Sprintf("GIVENUP %s is the id to resume from: a promotion discarded the later changes that you have read, up to %s. Copy the keys again, then resume the feed", e.Begin, e.ID)
	}
	return fmt.Sprintf("TRIMMED %s is the oldest id from which this node can resume: changes after %s are no longer in its log (wal.retain). Copy the keys again, then resume the feed", e.Begin, e.ID)
}

// walk is the way of one question through the log.
type walk struct {
	feed   *Feed
	at     ID           // behind what was told
	end    wal.Position // of the frame that was read last; zero: at is not looked up yet
	known  bool
	reader *wal.Reader // at end; nil while the frames are in memory
}

// close gives back what reading the log takes. The walk can go on.
func (w *walk) close() {
	if w.reader != nil {
		w.reader.Close()
		w.reader = nil
		<-w.feed.slots
	}
}

// skip goes on to a position up to which there is nothing to tell.
func (w *walk) skip(to wal.Position) {
	if w.known && to.LSN > w.end.LSN {
		w.at, w.end = After(to), to
	}
}

// next returns the page behind the walk's place, and those of its changes that are behind it; a nil page if nothing more is visible. Errors: *LostError, those of the log, the context's.
func (w *walk) next(ctx context.Context) (*page, []Change, error) {
	log, visible := w.feed.source.Changes()
	if !w.known {
		return w.begin(ctx, log, visible)
	}
	if visible.LSN <= w.end.LSN {
		return nil, nil, w.leftBehind(log, visible, w.end.LSN, w.end.Epoch)
	}
	p, err := w.follow(ctx, log)
	switch {
	case errors.Is(err, wal.ErrTrimmed), errors.Is(err, wal.ErrDiverged), errors.Is(err, wal.ErrGap), err == nil && p != nil && p.Prev != w.end.Hash:
		w.close()
		w.known = false // the log is another one: where was the place?
		return w.begin(ctx, log, visible)
	case err != nil || p == nil:
		return nil, nil, err
	}
	return w.take(p, 0)
}

// take goes on to the end of a page, if all of it is visible.
func (w *walk) take(p *page, from int) (*page, []Change, error) {
	// Asked for after the frame was read: the log may have been cut, and have grown again in another epoch, before.
	if _, visible := w.feed.source.Changes(); p.Last() > visible.LSN || p.Epoch > visible.Epoch {
		w.close()
		return nil, nil, nil
	}
	changes, err := p.read()
	if err != nil {
		return nil, nil, err
	}
	w.end, w.known = p.End(), true
	return p, changes[min(from, len(changes)):], nil
}

// follow returns the frame behind end.
func (w *walk) follow(ctx context.Context, log *wal.Log) (*page, error) {
	if p := w.feed.held(w.end.LSN + 1); p != nil {
		w.close()
		return p, nil
	}
	if w.reader == nil {
		select {
		case w.feed.slots <- struct{}{}:
		case <-ctx.Done():
			return nil, ctx.Err()
		}
		r, err := log.NewReader(w.end.LSN)
		if err != nil {
			<-w.feed.slots
			return nil, err
		}
		w.reader = r
	}
	f, err := w.reader.TryNext()
	if f == nil || err != nil {
		return nil, err
	}
	return &page{Frame: f}, nil
}

// begin finds the place of an ID, and returns what is left of its record's frame.
func (w *walk) begin(ctx context.Context, log *wal.Log, visible wal.Position) (*page, []Change, error) {
	start := log.Start()
	switch {
	case w.at.LSN < start.LSN, w.at.LSN == start.LSN && w.at.Change != All:
		return nil, nil, w.trimmed(log)
	case w.at.LSN == start.LSN && w.at.Epoch != 0 && w.at.Epoch != start.Epoch:
		return nil, nil, w.givenUp(log)
	case w.at.LSN == start.LSN:
		w.at.Epoch, w.end, w.known = start.Epoch, start, true
		return w.next(ctx)
	case w.at.LSN > visible.LSN:
		return nil, nil, w.leftBehind(log, visible, w.at.LSN, w.at.Epoch)
	}
	p := w.feed.held(w.at.LSN)
	if p == nil {
		f, err := log.FrameAt(w.at.LSN)
		switch {
		case errors.Is(err, wal.ErrTrimmed):
			return nil, nil, w.trimmed(log)
		case errors.Is(err, wal.ErrGap):
			return nil, nil, nil // it was cut just now
		case err != nil:
			return nil, nil, err
		}
		p = &page{Frame: f}
	}
	if w.at.Epoch != 0 && p.Epoch != w.at.Epoch {
		return nil, nil, w.givenUp(log)
	}
	changes, err := p.read()
	if err != nil {
		return nil, nil, err
	}
	from := 0
	for from < len(changes) && !w.at.before(changes[from].ID) {
		from++
	}
	return w.take(p, from)
}

// before reports whether a change of the same history is behind the place.
func (id ID) before(change ID) bool {
	return id.LSN < change.LSN || id.LSN == change.LSN && id.Change < change.Change
}

// leftBehind is an error if the history has gone on, in a later epoch, without a place that is at or behind all that is visible. Else this node has not come so far.
func (w *walk) leftBehind(log *wal.Log, visible wal.Position, lsn wal.LSN, epoch wal.Epoch) error {
	if epoch != 0 && visible.Epoch > epoch && visible.LSN >= log.Start().LSN {
		return w.givenUp(log)
	}
	return nil
}

func (w *walk) trimmed(log *wal.Log) error { return &LostError{ID: w.at, Begin: After(log.Start())} }

// givenUp names where the history has left the epoch of the place.
func (w *walk) givenUp(log *wal.Log) error {
	e, err := log.Epochs()
	if err != nil {
		return err
	}
	begin := log.Start()
	for _, o := range e.List {
		if o.First.Epoch > w.at.Epoch && o.After.LSN >= begin.LSN {
			begin = o.After
			break
		}
	}
	return &LostError{GivenUp: true, ID: w.at, Begin: After(begin)}
}
