// Package bubble runs tests of whole nodes in simulated time, with testing/synctest. That time passes only while all goroutines wait, so no timeout fires because the machine is busy.
//
// What whole nodes need beyond synctest:
//
//   - sync.Pools of libraries (yamux' timers, Pebble's tasks) would hand channels into a bubble and out of it, which is fatal. So no other test runs beside one, and the pools are emptied around it.
//     For the same reason no node on real clocks lives before one in the same process: repeat such a package by a loop, not by -count.
//   - Time stands still while a goroutine spins, or waits for the kernel or for a mutex. If what it waits for needs time, that is for good: the process then ends with all stacks.
//     Connections are those of package memnet, and what is held while a disk or a peer is waited for is a turn.Mutex.
package bubble

import (
	"fmt"
	"os"
	"runtime"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// stuck is how long a bubble may last in real time.
const stuck = 5 * time.Minute

var inside atomic.Bool

// Test runs f in a bubble. t must not be parallel.
func Test(t *testing.T, f func(*testing.T)) { Named(t, t.Name(), f) }

// Run is Test as a subtest.
func Run(t *testing.T, name string, f func(*testing.T)) {
	t.Run(name, func(t *testing.T) { Test(t, f) })
}

// Named is Test, with the name to tell should its time stand still.
func Named(t *testing.T, name string, f func(*testing.T)) {
	t.Setenv("REPLD_BUBBLE", name) // for package testing to refuse a parallel test
	defer time.AfterFunc(stuck, func() {
		fmt.Fprintf(os.Stderr, "--- FAIL: %s: simulated time stands still\n%s\n", name, Stacks())
		os.Exit(2)
	}).Stop()
	emptyPools()
	defer emptyPools()
	inside.Store(true)
	defer inside.Store(false)
	synctest.Test(t, f)
}

// emptyPools collects twice: once leaves a pool's content as its reserve.
func emptyPools() {
	runtime.GC()
	runtime.GC()
}

// Inside reports whether the test that runs is in a bubble.
func Inside() bool { return inside.Load() }

// Settle waits until all other goroutines of the bubble wait. Outside of one it does nothing.
func Settle() {
	if Inside() {
		synctest.Wait()
	}
}

// Stacks are those of all goroutines.
func Stacks() []byte {
	buf := make([]byte, 16<<20)
	return buf[:runtime.Stack(buf, true)]
}
