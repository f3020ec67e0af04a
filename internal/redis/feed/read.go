package feed

import (
	"context"
	"errors"
	"time"

	"repld/internal/redis/glob"
)

// Query selects the changes that Read returns.
type Query struct {
	After    ID
	Now      bool   // ignore After and start at the current position
	Database int    // a database number or AllDatabases
	Pattern  []byte // glob pattern for keys; nil matches all
	Allowed  func(key []byte) bool
	Count    int            // approximate limit on changes; 0 means as many as fit
	Block    bool           // wait if there are no changes
	Timeout  time.Duration  // limit for Block; 0 means none
	OnStart  func(after ID) // optional; called once the start position is fixed
}

// AllDatabases is the value of Query.Database that matches every database.
const AllDatabases = -1

const (
	maxReplyBytes = 1 << 20         // exceeded only to keep a record's changes together
	maxScanBytes  = 64 << 20        // log bytes scanned for one reply
	markAfter     = 5 * time.Second // a blocked reader then gets an OpMark if other keys changed
)

// ErrLoading is returned while this node has no usable state.
var ErrLoading = errors.New("the node is loading its state")

// Read returns the next changes that match q. If the log advanced but nothing matched, it returns a
// single OpMark entry. If the timeout expires without any change, the result is empty. The error is
// a *ChangesLostError, ErrLoading, or an error from the log or ctx.
func (f *Feed) Read(ctx context.Context, q Query) ([]Change, error) {
	f.lastRead.Store(time.Now().Unix())
	waits := f.addWaiter(&q)
	defer f.removeWaiter(waits)
	w := &cursor{feed: f, at: q.After}
	if q.Now {
		log, visible := f.source.Changes()
		if visible.LSN < log.Start().LSN {
			return nil, ErrLoading
		}
		w.at = IDAfter(visible)
	}
	defer w.close()
	if q.OnStart != nil {
		q.OnStart(w.at)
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
		w.skip(f.armWaiter(waits, w.end.LSN))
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

// collect returns the matching changes after the cursor, up to the size limits. all is false if
// more may be visible. It never splits a record.
func (w *cursor) collect(ctx context.Context, q *Query) (list []Change, all bool, err error) {
	size, scanned := 0, 0
	for scanned < maxScanBytes {
		p, changes, err := w.next(ctx)
		if err != nil || p == nil {
			if len(list) > 0 {
				err = nil // deliver the collected changes first
			}
			return list, true, err
		}
		scanned += int(p.Raw)
		for i := range changes {
			c := &changes[i]
			if len(list) > 0 && c.ID.LSN != list[len(list)-1].ID.LSN && (q.Count > 0 && len(list) >= q.Count || size >= maxReplyBytes) {
				return list, false, nil
			}
			if q.matches(c) {
				list = append(list, *c)
				size += c.size()
			}
		}
		w.at = IDAfter(p.End())
	}
	return list, false, nil
}

func (q *Query) matches(c *Change) bool {
	switch {
	case q.Database != AllDatabases && c.Database != q.Database && (c.Op != OpSwap || c.With != q.Database):
		return false
	case c.Key == nil:
		return true
	}
	return (q.Pattern == nil || glob.Match(q.Pattern, c.Key, false)) && (q.Allowed == nil || q.Allowed(c.Key))
}
