package feed

import (
	"context"
	"errors"
	"fmt"

	"repld/wal"
)

// ChangesLostError reports that this node cannot deliver the changes after an ID. Begin is where
// the reader can restart.
type ChangesLostError struct {
	Discarded bool // changes up to ID left the history; if false, the log was trimmed
	ID        ID   // the requested ID
	Begin     ID
}

// Error implements error.
func (e *ChangesLostError) Error() string {
	if e.Discarded {
		return fmt.Sprintf("GIVENUP %s is the id to resume from: a promotion discarded the later changes that you have read, up to %s. Copy the keys again, then resume the feed", e.Begin, e.ID)
	}
	return fmt.Sprintf("TRIMMED %s is the oldest id from which this node can resume: changes after %s are no longer in its log (wal.retain, or a purge). Copy the keys again, then resume the feed", e.Begin, e.ID)
}

// cursor is the position of one Read call in the log.
type cursor struct {
	feed       *Feed
	at         ID           // all changes up to here have been processed
	end        wal.Position // end of the last frame read; zero until at has been located
	positioned bool
	reader     *wal.Reader // positioned at end; nil while frames come from the cache
}

// close releases the log reader and its slot. The cursor remains usable.
func (w *cursor) close() {
	if w.reader != nil {
		w.reader.Close()
		w.reader = nil
		<-w.feed.slots
	}
}

// skip advances to a position before which no change matches.
func (w *cursor) skip(to wal.Position) {
	if w.positioned && to.LSN > w.end.LSN {
		w.at, w.end = IDAfter(to), to
	}
}

// next returns the next page and those of its changes that follow the cursor. The page is nil if
// nothing more is visible. The error is a *ChangesLostError or an error from the log or ctx.
func (w *cursor) next(ctx context.Context) (*page, []Change, error) {
	log, visible := w.feed.source.Changes()
	if !w.positioned {
		return w.seek(ctx, log, visible)
	}
	if visible.LSN <= w.end.LSN {
		return nil, nil, w.checkDiverged(log, visible, w.end.LSN, w.end.Epoch)
	}
	p, err := w.nextPage(ctx, log)
	switch {
	case errors.Is(err, wal.ErrTrimmed), errors.Is(err, wal.ErrDiverged), errors.Is(err, wal.ErrGap), err == nil && p != nil && p.Prev != w.end.Hash:
		w.close()
		w.positioned = false // the log has changed, so locate the position again
		return w.seek(ctx, log, visible)
	case err != nil || p == nil:
		return nil, nil, err
	}
	return w.consumePage(p, 0)
}

// consumePage advances to the end of p if all of p is visible.
func (w *cursor) consumePage(p *page, from int) (*page, []Change, error) {
	// Check visibility after reading the frame: the log may have been truncated and then extended
	// in another epoch before that read.
	if _, visible := w.feed.source.Changes(); p.Last() > visible.LSN || p.Epoch > visible.Epoch {
		w.close()
		return nil, nil, nil
	}
	changes, err := p.decodedChanges()
	if err != nil {
		return nil, nil, err
	}
	w.end, w.positioned = p.End(), true
	return p, changes[min(from, len(changes)):], nil
}

// nextPage returns the frame after w.end.
func (w *cursor) nextPage(ctx context.Context, log *wal.Log) (*page, error) {
	if p := w.feed.cachedPage(w.end.LSN + 1); p != nil {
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

// seek locates w.at in the log and returns the remaining changes of its frame.
func (w *cursor) seek(ctx context.Context, log *wal.Log, visible wal.Position) (*page, []Change, error) {
	start := log.Start()
	switch {
	case w.at.LSN < start.LSN, w.at.LSN == start.LSN && w.at.Change != All:
		return nil, nil, w.trimmedError(log)
	case w.at.LSN == start.LSN && w.at.Epoch != 0 && w.at.Epoch != start.Epoch:
		return nil, nil, w.discardedError(log)
	case w.at.LSN == start.LSN:
		w.at.Epoch, w.end, w.positioned = start.Epoch, start, true
		return w.next(ctx)
	case w.at.LSN > visible.LSN:
		return nil, nil, w.checkDiverged(log, visible, w.at.LSN, w.at.Epoch)
	}
	p := w.feed.cachedPage(w.at.LSN)
	if p == nil {
		f, err := log.FrameAt(w.at.LSN)
		switch {
		case errors.Is(err, wal.ErrTrimmed):
			return nil, nil, w.trimmedError(log)
		case errors.Is(err, wal.ErrGap):
			return nil, nil, nil // the log was just truncated
		case err != nil:
			return nil, nil, err
		}
		p = &page{Frame: f}
	}
	if w.at.Epoch != 0 && p.Epoch != w.at.Epoch {
		return nil, nil, w.discardedError(log)
	}
	changes, err := p.decodedChanges()
	if err != nil {
		return nil, nil, err
	}
	from := 0
	for from < len(changes) && !w.at.before(changes[from].ID) {
		from++
	}
	return w.consumePage(p, from)
}

// before reports whether id precedes change. Both must be in the same history.
func (id ID) before(change ID) bool {
	return id.LSN < change.LSN || id.LSN == change.LSN && id.Change < change.Change
}

// checkDiverged handles a position at or past the visible end of the log. If the log is already in
// a later epoch, the position was discarded and it returns an error. Otherwise this node has not
// reached the position yet.
func (w *cursor) checkDiverged(log *wal.Log, visible wal.Position, lsn wal.LSN, epoch wal.Epoch) error {
	if epoch != 0 && visible.Epoch > epoch && visible.LSN >= log.Start().LSN {
		return w.discardedError(log)
	}
	return nil
}

func (w *cursor) trimmedError(log *wal.Log) error {
	return &ChangesLostError{ID: w.at, Begin: IDAfter(log.Start())}
}

// discardedError returns a *ChangesLostError whose Begin is where the history left the cursor's
// epoch.
func (w *cursor) discardedError(log *wal.Log) error {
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
	return &ChangesLostError{Discarded: true, ID: w.at, Begin: IDAfter(begin)}
}
