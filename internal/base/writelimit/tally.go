package writelimit

import (
	"sync"
	"time"
)

// Refusals describes the writes that one limit has refused or undone.
type Refusals struct {
	Limit   string    `json:"limit"`   // see [Limit.String]
	Count   uint64    `json:"count"`   // since the node started
	Last    time.Time `json:"last"`    // the time of the latest
	Command string    `json:"command"` // of the latest, such as "SET" or "ZADD in EVALSHA"
	Remedy  string    `json:"remedy"`
}

// recentPeriod is long enough for the failure of a nightly job to be seen on the next day.
const recentPeriod = 24 * time.Hour

// Tally counts refusals. The zero value is empty. It is safe for concurrent use.
type Tally struct {
	mu struct {
		sync.Mutex
		byLimit [limitCount]Refusals
	}
}

// Add counts one refusal.
func (t *Tally) Add(l Limit, command string, now time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	r := &t.mu.byLimit[l]
	r.Count++
	r.Last, r.Command = now, command
}

// All returns an entry for every limit. A metric needs its zero for the first increase to be seen.
func (t *Tally) All() []Refusals {
	t.mu.Lock()
	all := t.mu.byLimit
	t.mu.Unlock()
	for l := range limitCount {
		all[l].Limit, all[l].Remedy = l.String(), l.Remedy()
	}
	return all[:]
}

// Recent returns the entries of the limits that have refused a write in the last 24 hours.
func (t *Tally) Recent(now time.Time) (recent []Refusals) {
	for _, r := range t.All() {
		if r.Count > 0 && now.Sub(r.Last) < recentPeriod {
			recent = append(recent, r)
		}
	}
	return recent
}
