package feed

import (
	"slices"

	"repld/wal"
)

// waiter is a reader that is waiting for changes. Most changes do not match its filter, so
// notifyWaiters wakes it only for those that do, and otherwise records how far it can skip.
type waiter struct {
	filter
	wake chan struct{} // capacity 1

	// Guarded by Feed.waits.
	from   wal.LSN      // how far notifyWaiters had checked at the last call to arm
	skipTo wal.Position // nothing matched between from and here; zero if unknown
	woken  bool         // woken since the last call to arm
}

// filter is the part of a query that is evaluated once for all waiters that share it.
type filter struct {
	database int
	allKeys  bool // there is no pattern
	pattern  string
}

// addWaiter registers a reader for wakeups. The caller must call removeWaiter.
func (f *Feed) addWaiter(q *Query) *waiter {
	w := &waiter{filter: filter{q.Database, q.Pattern == nil, string(q.Pattern)}, wake: make(chan struct{}, 1)}
	f.waits.Lock()
	defer f.waits.Unlock()
	f.waits.all[w] = struct{}{}
	f.waiting.Add(1)
	return w
}

func (f *Feed) removeWaiter(w *waiter) {
	f.waits.Lock()
	defer f.waits.Unlock()
	delete(f.waits.all, w)
	f.waiting.Add(-1)
}

// armWaiter must be called before a reader checks the log, so that it is woken for changes that
// become visible afterwards. read is the last LSN that the reader has read. arm returns the
// position that the reader can skip to, or zero if that is unknown.
func (f *Feed) armWaiter(w *waiter, read wal.LSN) (skipTo wal.Position) {
	f.waits.Lock()
	defer f.waits.Unlock()
	if !w.woken && read >= w.from {
		skipTo = w.skipTo
	}
	w.from, w.skipTo, w.woken = f.waits.looked.LSN, wal.Position{}, false
	return skipTo
}

// notifyWaiters wakes the readers whose filter matches a change that became visible since the last
// call. It wakes all readers if those changes are not cached.
func (f *Feed) notifyWaiters() {
	f.waits.Lock()
	defer f.waits.Unlock()
	pages, end := f.pagesAfter(f.waits.looked)
	if end == f.waits.looked && end.LSN > 0 {
		return
	}
	known := len(pages) > 0 && pages[0].Prev == f.waits.looked.Hash
	f.waits.looked = end
	wanted := map[filter]bool{}
	for w := range f.waits.all {
		if w.woken {
			continue
		}
		is, judged := wanted[w.filter]
		if !judged {
			is = !known || w.matchesAny(pages)
			wanted[w.filter] = is
		}
		if !is {
			w.skipTo = end
			continue
		}
		w.woken = true
		select {
		case w.wake <- struct{}{}:
		default:
		}
	}
}

// pagesAfter returns the cached pages after p and the position at which the cache ends.
func (f *Feed) pagesAfter(p wal.Position) (pages []*page, end wal.Position) {
	f.mu.Lock()
	defer f.mu.Unlock()
	n := len(f.mu.recent)
	if n == 0 {
		return nil, end
	}
	from := n
	for from > 0 && f.mu.recent[from-1].First > p.LSN {
		from--
	}
	return slices.Clone(f.mu.recent[from:]), f.mu.recent[n-1].End()
}

// matchesAny reports whether any of the pages has a matching change. It also returns true for a
// decoding error, so that the reader reports it.
func (i filter) matchesAny(pages []*page) bool {
	q := Query{Database: i.database}
	if !i.allKeys {
		q.Pattern = []byte(i.pattern)
	}
	for _, p := range pages {
		changes, err := p.decodedChanges()
		if err != nil {
			return true
		}
		for j := range changes {
			if q.matches(&changes[j]) {
				return true
			}
		}
	}
	return false
}
