package expiry

import (
	"testing"
	"time"
)

// Expiry leaves three quarters of the time to clients, and gradually less during a long sweep.
func TestExpiryYieldsToClients(t *testing.T) {
	const took = 10 * time.Millisecond
	last := time.Hour
	for _, x := range []struct{ sweeping, want time.Duration }{{0, 3 * took}, {yieldDecayTime / 3, 2 * took}, {yieldDecayTime * 2 / 3, took}, {yieldDecayTime, 0}, {time.Hour, 0}} {
		got := yieldTime(took, x.sweeping).Round(time.Microsecond)
		if got != x.want || got > last {
			t.Errorf("after %v clients have %v for themselves, want %v", x.sweeping, got, x.want)
		}
		last = got
	}
}
