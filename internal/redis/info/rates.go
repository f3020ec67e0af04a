package info

import (
	"sync"
	"time"

	"github.com/prometheus/procfs"
)

// rates tell how much happens in a second: on the average since somebody last asked, at least over rateTime.
type rates struct {
	sync.Mutex
	at     time.Time
	before Stats
	last   rate
}

type rate struct{ ops, input, output float64 }

const rateTime = time.Second

func (r *rates) now(s Stats, now time.Time) rate {
	r.Lock()
	defer r.Unlock()
	elapsed := now.Sub(r.at).Seconds()
	if elapsed < rateTime.Seconds() {
		return r.last
	}
	per := func(now, before uint64) float64 { return max(float64(now)-float64(before), 0) / elapsed } // CONFIG RESETSTAT counts from 0
	if r.last = (rate{per(s.Commands, r.before.Commands), per(s.NetInput, r.before.NetInput), per(s.NetOutput, r.before.NetOutput)}); r.at.IsZero() {
		r.last = rate{}
	}
	r.at, r.before = now, s
	return r.last
}

// totalMemory is that of the host, in bytes, 0 where there is no /proc.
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
