package election

import (
	"testing"
	"time"
)

// The usual round trip ignores a few slow answers, and follows a lasting change.
func TestUsualRoundTripIgnoresPause(t *testing.T) {
	var r roundTrips
	r.record(time.Millisecond)
	for i := 1; i <= roundTripSamples; i++ {
		r.record(time.Second)
		last, shortest := r.measure()
		if last != time.Second || (shortest == time.Second) != (i == roundTripSamples) {
			t.Errorf("after %d slow answers: last %v, shortest %v", i, last, shortest)
		}
	}
}
