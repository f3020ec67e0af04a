package info

import (
	"sync"
	"time"
)

// rates computes per-second rates, averaged since the previous sample and over at least
// minRateInterval.
type rates struct {
	sync.Mutex
	at     time.Time
	before Stats
	last   rate
}

type rate struct{ ops, input, output float64 }

const minRateInterval = time.Second

func (r *rates) sample(s Stats, started, now time.Time) rate {
	r.Lock()
	defer r.Unlock()
	if r.at.IsZero() {
		r.at = started
	}
	elapsed := now.Sub(r.at).Seconds()
	if elapsed < minRateInterval.Seconds() {
		return r.last
	}
	// The difference can be negative after CONFIG RESETSTAT.
	per := func(now, before uint64) float64 { return max(float64(now)-float64(before), 0) / elapsed }
	r.last = rate{per(s.Commands, r.before.Commands), per(s.NetInput, r.before.NetInput), per(s.NetOutput, r.before.NetOutput)}
	r.at, r.before = now, s
	return r.last
}
