package clocks

import (
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"repld/failover"
	"repld/internal/base/system"
)

// Boot is the clock of leases: CLOCK_BOOTTIME, which goes on while the machine sleeps and which nobody sets (FAULTS C1, C3).
//
// Each write asks it several times, and it costs a system call, which Go's own clocks do not. While the machine is awake all its clocks go on together. A sleep moves the wall clock and CLOCK_BOOTTIME
// ahead of the monotonic clock at the same moment, so as long as the wall clock has kept its distance to the monotonic clock, so has CLOCK_BOOTTIME. A wall clock that was set costs one call.
type Boot struct {
	began    time.Time
	compared atomic.Pointer[reading]
}

// reading is what the three of them said at one moment, in nanoseconds.
type reading struct {
	wall, mono int64
	boot       failover.Mono
}

const (
	// bootSlack is how much the distance may seem to change without a sleep, because one clock is read after the other. A lease gives away far more (election.LeaseMargin).
	bootSlack = int64(200 * time.Microsecond)
	// bootExact is how long a comparison may take to be kept: by so much, at most, two of them disagree.
	bootExact = int64(20 * time.Microsecond)
)

func NewBoot() *Boot { return &Boot{began: time.Now()} }

// Now is the present moment.
func (b *Boot) Now() failover.Mono {
	wall, mono := b.read()
	if c := b.compared.Load(); c != nil {
		if boot, ok := c.later(wall, mono); ok {
			return boot
		}
	}
	var ts unix.Timespec
	if err := unix.ClockGettime(system.BootClock, &ts); err != nil {
		panic("node: CLOCK_BOOTTIME: " + err.Error()) // Linux has had it since 2.6.39
	}
	boot := failover.Mono(ts.Nano())
	if _, after := b.read(); after-mono < bootExact {
		b.compared.Store(&reading{wall: wall, mono: mono, boot: boot})
	}
	return boot
}

func (b *Boot) read() (wall, mono int64) {
	t := time.Now()
	return t.UnixNano(), int64(t.Sub(b.began))
}

// later is CLOCK_BOOTTIME when the other clocks say wall and mono, false if it may have gone on without the monotonic clock.
func (c *reading) later(wall, mono int64) (boot failover.Mono, ok bool) {
	if moved := (wall - c.wall) - (mono - c.mono); moved < -bootSlack || moved > bootSlack {
		return 0, false
	}
	return c.boot + failover.Mono(mono-c.mono), true
}
