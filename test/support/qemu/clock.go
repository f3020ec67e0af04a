package qemu

import (
	"fmt"
	"time"
)

// slowdown is how many seconds pass while a guest counts one. That scales all timeouts, also those
// that cannot be set, and keeps timers from using up an emulated processor.
const slowdown = 5

// slowClockEnv returns the variables with which libfaketime slows the clocks of QEMU.
func slowClockEnv() []string {
	return []string{"LD_PRELOAD=/usr/$LIB/faketime/libfaketimeMT.so.1", fmt.Sprint("FAKETIME=+0 x", 1.0/slowdown)}
}

// now returns the time of day that the guests share.
func (n *Network) now() time.Time { return n.started.Add(time.Since(n.started) / slowdown).UTC() }

// CorrectClock does what a time daemon would do after a pause.
func (g *Guest) CorrectClock() { g.Run(fmt.Sprint("date --set @", g.net.now().Unix())) }
