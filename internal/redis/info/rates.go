package info

import (
	"sync"
	"time"

	"github.com/prometheus/procfs"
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

func (r *rates) sample(s Stats, now time.Time) rate {
	r.Lock()
	defer r.Unlock()
	elapsed := now.Sub(r.at).Seconds()
	if elapsed < minRateInterval.Seconds() {
		return r.last
	}
	// The difference can be negative after CONFIG RESETSTAT.
	per := func(now, before uint64) float64 { return max(float64(now)-float64(before), 0) / elapsed }
	if r.last = (rate{per(s.Commands, r.before.Commands), per(s.NetInput, r.before.NetInput), per(s.NetOutput, r.before.NetOutput)}); r.at.IsZero() {
		r.last = rate{}
	}
	r.at, r.before = now, s
	return r.last
}

// totalMemory returns the host's memory in bytes, or 0 if /proc is unavailable.
func totalMemory() uint64 {
	fs, err := procfs.NewDefaultFS()
	if err != nil {
		return 0
	}
	m, err := fs.Meminfo()
	if err != nil || m.MemTotalBytes == nil {
		return 0
	}
	return *m.MemTotalBytes
}
