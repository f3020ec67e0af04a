package kv

import (
	"math/rand/v2"
	"testing"
	"time"
)

// R19: over random steps, role changes and delayed commands, the time of expiry is never further
// ahead than the role allows, and goes back only to avoid that.
func TestExpiryClockAgainstModel(t *testing.T) {
	steps := []int64{1, 50, 101, 5_000, 59_000, 61_000, 3_600_000}
	for seed := range uint64(200) {
		random := rand.New(rand.NewPCG(seed, 0))
		agreed, active := t0.UnixMilli(), false
		var s Store
		c := &s.clock
		c.now = func() time.Time { return time.UnixMilli(agreed) }
		keeper := &ExpiryKeeper{Now: c.now, Deletes: func() bool { return active }}
		for i := range 200 {
			switch step := steps[random.IntN(len(steps))]; random.IntN(5) {
			case 0:
				agreed += step
			case 1:
				agreed -= step
			case 2:
				active = !active
				c.reset()
			case 3:
				(&Evaluator{s: &s}).KeepExpiryClock(keeper)
			}
			limit := agreed + 100
			if active && c.keeper.Load() != nil {
				limit = agreed + 60_000
			}
			if s.ExpiredUpTo().UnixMilli() > limit {
				t.Fatalf("seed %d, step %d: live keys would be deleted", seed, i)
			}
			before := c.latest.Load()
			c.advanceLocked(agreed - random.Int64N(2)*steps[random.IntN(len(steps))])
			switch after := c.latest.Load(); {
			case after > limit:
				t.Fatalf("seed %d, step %d: expiry is %d ms ahead", seed, i, after-agreed)
			case after < before && before <= limit:
				t.Fatalf("seed %d, step %d: expiry went back by %d ms", seed, i, before-after)
			}
		}
	}
}
