package clocks

import (
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"repld/failover"
	"repld/internal/base/platform"
)

// BootClock is the lease clock. It reads CLOCK_BOOTTIME, which keeps running while the machine is
// suspended and cannot be set (test/FAULTS.md, C1 and C3).
//
// Each write reads this clock several times. Unlike Go's clocks, CLOCK_BOOTTIME needs a system
// call, so Boot extrapolates from the monotonic clock where it can. All clocks advance together
// while the machine is awake. A suspend moves both the wall clock and CLOCK_BOOTTIME ahead of the
// monotonic clock, so if the wall clock's offset is unchanged, so is that of CLOCK_BOOTTIME.
// Setting the wall clock costs one system call.
type BootClock struct {
	began       time.Time
	calibration atomic.Pointer[reading]
}

// reading holds simultaneous values of the three clocks, in nanoseconds.
type reading struct {
	wall, mono int64
	boot       failover.Mono
}

const (
	// bootSlack is how much the offset may appear to change without a suspend, because the clocks
	// are read one after the other. The lease margin is much larger (election.LeaseMargin).
	bootSlack = int64(200 * time.Microsecond)
	// maxCalibrationTime is how long taking a reading may last for it to be cached. It bounds the
	// error between two readings.
	maxCalibrationTime = int64(20 * time.Microsecond)
)

func NewBoot() *BootClock { return &BootClock{began: time.Now()} }

// Now returns the current time.
func (b *BootClock) Now() failover.Mono {
	wall, mono := b.read()
	if c := b.calibration.Load(); c != nil {
		if boot, ok := c.extrapolate(wall, mono); ok {
			return boot
		}
	}
	var ts unix.Timespec
	if err := unix.ClockGettime(platform.BootClock, &ts); err != nil {
		panic("node: CLOCK_BOOTTIME: " + err.Error()) // Linux has had it since 2.6.39
	}
	boot := failover.Mono(ts.Nano())
	if _, after := b.read(); after-mono < maxCalibrationTime {
		b.calibration.Store(&reading{wall: wall, mono: mono, boot: boot})
	}
	return boot
}

func (b *BootClock) read() (wall, mono int64) {
	t := time.Now()
	return t.UnixNano(), int64(t.Sub(b.began))
}

// extrapolate computes CLOCK_BOOTTIME from the wall and monotonic clocks. It returns false if
// CLOCK_BOOTTIME may have advanced without the monotonic clock.
func (c *reading) extrapolate(wall, mono int64) (boot failover.Mono, ok bool) {
	if moved := (wall - c.wall) - (mono - c.mono); moved < -bootSlack || moved > bootSlack {
		return 0, false
	}
	return c.boot + failover.Mono(mono-c.mono), true
}
