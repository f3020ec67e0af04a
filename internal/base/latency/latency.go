// Package latency counts durations in buckets, from which quantiles can be estimated.
//
// Unlike a histogram of the Prometheus client, a [Histogram] takes all requests of a pipeline in
// one call, and its [Buckets] can be sent to other nodes, added and subtracted.
package latency

import (
	"math/bits"
	"sync/atomic"
	"time"
)

const (
	firstBound = 10 * time.Microsecond
	// Bounded is the number of buckets with an upper bound. The highest bound is 42 s.
	Bounded = 23
)

// Bound returns the longest duration that bucket i holds. Each bound is twice the previous one.
func Bound(i int) time.Duration { return firstBound << i }

// Buckets holds a count or a rate for each bucket. The last one has no upper bound. The bounds are
// part of the admin API, and must not change.
type Buckets [Bounded + 1]float64

// Total returns the sum of all buckets.
func (b Buckets) Total() (total float64) {
	for _, n := range b {
		total += n
	}
	return total
}

// Quantile interpolates within a bucket, as Prometheus' histogram_quantile does. It returns 0 if
// all buckets are empty.
func (b Buckets) Quantile(q float64) time.Duration {
	rank := q * b.Total()
	if rank == 0 {
		return 0
	}
	var from time.Duration
	for i, n := range b[:Bounded] {
		if n >= rank {
			return from + time.Duration(float64(Bound(i)-from)*rank/n)
		}
		rank -= n
		from = Bound(i)
	}
	return from
}

// Histogram counts durations. The zero value is ready, and it is safe for concurrent use.
type Histogram struct {
	counts [Bounded + 1]atomic.Uint64
	// In microseconds, because nanoseconds would overflow within weeks under deep pipelines.
	sum atomic.Uint64
}

// Observe counts n events that each took d.
func (h *Histogram) Observe(d time.Duration, n int) {
	if n == 0 {
		return
	}
	d = max(d, 0)
	bucket := bits.Len64(uint64((d - 1) / firstBound))
	h.counts[min(bucket, Bounded)].Add(uint64(n))
	h.sum.Add(uint64((d*time.Duration(n) + time.Microsecond/2) / time.Microsecond))
}

// Buckets returns the counts.
func (h *Histogram) Buckets() (b Buckets) {
	for i := range b {
		b[i] = float64(h.counts[i].Load())
	}
	return b
}

// Seconds returns the sum of all durations.
func (h *Histogram) Seconds() float64 { return float64(h.sum.Load()) / 1e6 }
