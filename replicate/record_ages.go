package replicate

import (
	"sort"
	"sync"
	"time"

	"repld/wal"
)

// recordAges remembers when the sender first saw each part of its log. Unlike the times in frames,
// the ages come from the monotonic clock (R19) and need no disk read. They outlast streams, so a
// standby that reconnects is as far behind as before.
type recordAges struct {
	mu    sync.Mutex
	epoch wal.Epoch
	marks []ageMark // in the order of both fields
}

// ageMark dates the records after the previous mark, up to end.
type ageMark struct {
	end wal.LSN
	at  time.Time
}

const (
	ageResolution = 10 * time.Millisecond
	maxAgeMarks   = 1024
)

// observe notes that the log has reached end.
func (r *recordAges) observe(end wal.Position, now time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if end.Epoch != r.epoch { // the log may have been truncated
		r.epoch, r.marks = end.Epoch, nil
	}
	if n := len(r.marks); n > 0 {
		last := &r.marks[n-1]
		if end.LSN <= last.end || now.Sub(last.at) < ageResolution {
			last.end = max(last.end, end.LSN)
			return
		}
	}
	if len(r.marks) == maxAgeMarks {
		r.thinLocked()
	}
	r.marks = append(r.marks, ageMark{end.LSN, now})
}

// thinLocked drops every other mark of the older half. Their records then seem younger.
func (r *recordAges) thinLocked() {
	kept := r.marks[:0]
	for i, m := range r.marks {
		if i%2 == 0 || i >= maxAgeMarks/2 {
			kept = append(kept, m)
		}
	}
	r.marks = kept
}

// after returns the age of the record after lsn, or 0 if there is none.
func (r *recordAges) after(lsn wal.LSN, now time.Time) time.Duration {
	r.mu.Lock()
	defer r.mu.Unlock()
	i := sort.Search(len(r.marks), func(i int) bool { return r.marks[i].end > lsn })
	if i == len(r.marks) {
		return 0
	}
	return max(0, now.Sub(r.marks[i].at))
}

// AgeAfter returns for how long the log is known to have had a record after lsn, or 0 if it has
// none (R34).
func (s *Sender) AgeAfter(lsn wal.LSN) time.Duration {
	s.ages.observe(s.o.Log.End(), time.Now())
	return s.ages.after(lsn, time.Now())
}
