package latency

import (
	"testing"
	"time"
)

func TestBucketIncludesItsUpperBound(t *testing.T) {
	for d, bucket := range map[time.Duration]int{
		-1: 0, 0: 0, Bound(0): 0, Bound(0) + 1: 1, Bound(7): 7, Bound(7) + 1: 8,
		Bound(Bounded - 1): Bounded - 1, time.Hour: Bounded,
	} {
		var h Histogram
		h.Observe(d, 3)
		if b := h.Buckets(); b[bucket] != 3 || b.Total() != 3 {
			t.Errorf("%v is not in bucket %d: %v", d, bucket, b)
		}
	}
}

func TestQuantileInterpolates(t *testing.T) {
	var h Histogram
	if got := h.Buckets().Quantile(0.5); got != 0 {
		t.Errorf("without events: %v", got)
	}
	h.Observe(15*time.Microsecond, 8)
	h.Observe(time.Hour, 2)
	for q, want := range map[float64]time.Duration{0.4: 15 * time.Microsecond, 0.99: Bound(Bounded - 1)} {
		if got := h.Buckets().Quantile(q); got != want {
			t.Errorf("quantile %v: got %v, want %v", q, got, want)
		}
	}
	if got := h.Seconds(); got != 7200.00012 {
		t.Errorf("sum: %v", got)
	}
}
