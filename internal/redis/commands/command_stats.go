package commands

import (
	"math/bits"
	"sync/atomic"
	"time"

	"repld/internal/base/striped"
)

// commandStats are the counters of a command since the start or CONFIG RESETSTAT.
type commandStats struct {
	Rejected, Failed atomic.Uint64
	// Allocated by the first call, because most commands are never used.
	stripes atomic.Pointer[[striped.Stripes]callStats]
}

// callStats fills four cache lines.
type callStats struct {
	calls, nanos atomic.Uint64
	buckets      [latencyBuckets]atomic.Uint64
	_            [32]byte
}

func (s *commandStats) stripe() *callStats {
	all := s.stripes.Load()
	for all == nil {
		s.stripes.CompareAndSwap(nil, new([striped.Stripes]callStats))
		all = s.stripes.Load()
	}
	return &all[striped.Here()]
}

func (s *commandStats) all() []callStats {
	if all := s.stripes.Load(); all != nil {
		return all[:]
	}
	return nil
}

// AddCalls counts calls whose duration is not measured.
func (s *commandStats) AddCalls(n uint64) { s.stripe().calls.Add(n) }

// AddTimedCall counts a call and its duration.
func (s *commandStats) AddTimedCall(took time.Duration) {
	c, micros := s.stripe(), (uint64(took)+999)/1000
	c.calls.Add(1)
	c.nanos.Add(uint64(took))
	c.buckets[min(bits.Len64(max(micros, 1)-1), latencyBuckets-1)].Add(1)
}

// Calls returns the number of calls.
func (s *commandStats) Calls() (n uint64) {
	for i, all := 0, s.all(); i < len(all); i++ {
		n += all[i].calls.Load()
	}
	return n
}

// Latencies returns the histogram of the timed calls.
func (s *commandStats) Latencies() *Latencies {
	l := new(Latencies)
	for i, all := 0, s.all(); i < len(all); i++ {
		l.TotalNanos += all[i].nanos.Load()
		for b := range l.buckets {
			l.buckets[b] += all[i].buckets[b].Load()
		}
	}
	return l
}

// Reset sets all counters to 0.
func (s *commandStats) Reset() {
	s.stripes.Store(nil)
	s.Rejected.Store(0)
	s.Failed.Store(0)
}
