package clocks

import (
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/sys/unix"

	"repld/failover"
	"repld/internal/base/platform"
)

// The lease clock agrees with the kernel's clock, whether it reads it or extrapolates.
func TestBootClock(t *testing.T) {
	b := NewBoot()
	for range 10_000 {
		var before, after unix.Timespec
		if err := unix.ClockGettime(platform.BootClock, &before); err != nil {
			t.Fatal(err)
		}
		got := b.Now()
		if err := unix.ClockGettime(platform.BootClock, &after); err != nil {
			t.Fatal(err)
		}
		slack := failover.Mono(maxCalibrationTime)
		if got < failover.Mono(before.Nano())-slack || got > failover.Mono(after.Nano())+slack {
			t.Fatalf("%d is not between %d and %d", got, before.Nano(), after.Nano())
		}
	}
}

// Time is simulated, because no reading is quick on an emulated machine.
func TestBootClockCachesQuickReading(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := NewBoot()
		b.Now()
		if b.calibration.Load() == nil {
			t.Error("each look costs a system call")
		}
	})
}

// After a suspend, which the monotonic clock does not count, the kernel's clock is read again. A
// lease that expired meanwhile must not appear valid (R14, C3).
func TestBootClockAfterSleep(t *testing.T) {
	c := reading{wall: 1000, mono: 50, boot: 70}
	second := int64(time.Second)
	for _, x := range []struct {
		name       string
		wall, mono int64
		ok         bool
	}{
		{"awake", second, second, true},
		{"asleep for a second", 2 * second, second, false},
		{"asleep for a millisecond", second + 1e6, second, false},
		{"the wall clock was set back", -3600 * second, second, false},
	} {
		boot, ok := c.extrapolate(c.wall+x.wall, c.mono+x.mono)
		if ok != x.ok || ok && boot != c.boot+failover.Mono(x.mono) {
			t.Errorf("%s: %d, %t", x.name, boot, ok)
		}
	}
}
