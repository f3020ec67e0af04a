package feed

import (
	"context"
	"errors"
	"time"

	"repld/internal/redis/glob"
)

// Query says what a reader wants.
type Query struct {
	After    ID
	Now      bool   // instead of After: what becomes visible from now on
	Database int    // AllDatabases: of any
	Pattern  []byte // of keys; nil: all
	May      func(key []byte) bool
	Count    int           // of changes, about; 0: as many as fit
	Block    bool          // wait if there are none
	Timeout  time.Duration // of that; 0: as long as it takes
	Begun    func()        // if not nil, is called once the place is fixed from which changes are told
}

// AllDatabases is a Query.Database.
const AllDatabases = -1

const (
	answerBytes = 1 << 20         // an answer is longer only if one record makes it so
	scanBytes   = 64 << 20        // of log that is looked through for one answer
	markAfter   = 5 * time.Second // a reader that waits is told that others wrote
)

// ErrLoading says that this node has no state just now.
var ErrLoading = errors.New("the node is loading its state")

// Read returns the next changes that q asks for. If there are none, but others, it is one of OpMark. It is empty when the time is over. Errors: *LostError, those of the log, the context's.
func (f *Feed) Read(ctx context.Context, q Query) ([]Change, error) {
	f.used.Store(time.Now().Unix())
	waits := f.enter(&q)
	defer f.leave(waits)
	w := &walk{feed: f, at: q.After}
	if q.Now {
		log, visible := f.source.Changes()
		if visible.LSN < log.Start().LSN {
			return nil, ErrLoading
		}
		w.at = After(visible)
	}
	defer w.close()
	if q.Begun != nil {
		q.Begun()
	}
	from := w.at
	mark := time.NewTimer(markAfter)
	defer mark.Stop()
	over, cancel := context.WithCancel(ctx)
	if q.Block && q.Timeout > 0 {
		over, cancel = context.WithTimeout(ctx, q.Timeout)
	}
	defer cancel()
	for late := !q.Block; ; {
		w.skip(f.arm(waits, w.end.LSN))
		list, all, err := w.collect(over, &q)
		switch {
		case ctx.Err() != nil:
			return nil, ctx.Err()
		case err != nil && !errors.Is(err, context.DeadlineExceeded):
			return nil, err
		case len(list) > 0:
			return list, nil
		case (late || !all) && w.at.LSN != from.LSN:
			return []Change{{ID: w.at, Op: OpMark, TimeMs: time.Now().UnixMilli()}}, nil
		case late && (!q.Block || over.Err() != nil):
			return nil, nil
		}
		w.close()
		select {
		case <-waits.wake:
		case <-mark.C:
			late = true
			mark.Reset(markAfter)
		case <-over.Done():
			late = true
		}
	}
}

// collect returns what q asks for from the walk's place on, as much as fits; all is false if more may be visible. Records are not torn.
func (w *walk) collect(ctx context.Context, q *Query) (list []Change, all bool, err error) {
	size, scanned := 0, 0
	for scanned < scanBytes {
		p, changes, err := w.next(ctx)
		if err != nil || p == nil {
			if len(list) > 0 {
				err = nil // first these
			}
			return list, true, err
		}
		scanned += int(p.Raw)
		for i := range changes {
			c := &changes[i]
			if len(list) > 0 && c.ID.LSN != list[len(list)-1].ID.LSN && (q.Count > 0 && len(list) >= q.Count || size >= answerBytes) {
				return list, false, nil
			}
			if q.wants(c) {
				list = append(list, *c)
				size += c.size()
			}
		}
		w.at = After(p.End())
	}
	return list, false, nil
}

func (q *Query) wants(c *Change) bool {
	switch {
	case q.Database != AllDatabases && c.Database != q.Database && (c.Op != OpSwap || c.With != q.Database):
		return false
	case c.Key == nil:
		return true
	}
	return (q.Pattern == nil || glob.Match(q.Pattern, c.Key, false)) && (q.May == nil || q.May(c.Key))
}
