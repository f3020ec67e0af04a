package feed

import (
	"slices"

	"repld/wal"
)

// waiter is a reader between two looks at the log. Most changes are for others, so it is not woken for each: look knows what it wants, and how far there was nothing of that.
type waiter struct {
	interest
	wake chan struct{} // capacity 1

	// Guarded by Feed.waits.
	from   wal.LSN      // where look stood at the last arm
	passed wal.Position // from there up to here there was nothing; zero: not known
	woken  bool         // since then
}

// interest is what many readers may have in common.
type interest struct {
	database int
	all      bool // keys
	pattern  string
}

// enter begins to look after a reader, leave ends it.
func (f *Feed) enter(q *Query) *waiter {
	w := &waiter{interest: interest{q.Database, q.Pattern == nil, string(q.Pattern)}, wake: make(chan struct{}, 1)}
	f.waits.Lock()
	defer f.waits.Unlock()
	f.waits.all[w] = struct{}{}
	f.waiting.Add(1)
	return w
}

func (f *Feed) leave(w *waiter) {
	f.waits.Lock()
	defer f.waits.Unlock()
	delete(f.waits.all, w)
	f.waiting.Add(-1)
}

// arm is called before a reader that has read up to an LSN looks at the log: it will be woken for what becomes visible from now on. It returns up to where the reader need not look, zero if that is not known.
func (f *Feed) arm(w *waiter, read wal.LSN) (passed wal.Position) {
	f.waits.Lock()
	defer f.waits.Unlock()
	if !w.woken && read >= w.from {
		passed = w.passed
	}
	w.from, w.passed, w.woken = f.waits.looked.LSN, wal.Position{}, false
	return passed
}

// look wakes the readers that want something of what has become visible since the last look, and all if that is not in memory.
func (f *Feed) look() {
	f.waits.Lock()
	defer f.waits.Unlock()
	pages, end := f.since(f.waits.looked)
	if end == f.waits.looked && end.LSN > 0 {
		return
	}
	known := len(pages) > 0 && pages[0].Prev == f.waits.looked.Hash
	f.waits.looked = end
	wanted := map[interest]bool{}
	for w := range f.waits.all {
		if w.woken {
			continue
		}
		is, judged := wanted[w.interest]
		if !judged {
			is = !known || w.in(pages)
			wanted[w.interest] = is
		}
		if !is {
			w.passed = end
			continue
		}
		w.woken = true
		select {
		case w.wake <- struct{}{}:
		default:
		}
	}
}

// since returns the pages behind a position, and where they end.
func (f *Feed) since(p wal.Position) (pages []*page, end wal.Position) {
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

// in reports whether any of the pages has something of interest. What cannot be read is the reader's to say.
func (i interest) in(pages []*page) bool {
	q := Query{Database: i.database}
	if !i.all {
		q.Pattern = []byte(i.pattern)
	}
	for _, p := range pages {
		changes, err := p.read()
		if err != nil {
			return true
		}
		for j := range changes {
			if q.wants(&changes[j]) {
				return true
			}
		}
	}
	return false
}
