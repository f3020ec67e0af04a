// Package bulk handles large values without holding others up.
//
// Go stops a goroutine between functions and at most instructions, but not within a copy of memory, and while one cannot be stopped a garbage collection makes all others wait. A copy of 400 MB into fresh memory takes
// up to a second. So large values are copied a piece at a time. While one is handled, this process also has all its processors (package procs), and soon after the last
// one the memory goes back to the system.
package bulk

import (
	"runtime/debug"
	"sync"
	"time"

	"repld/internal/base/procs"
)

const (
	// Large is from how many bytes on something is large.
	Large = 4 << 20
	// Piece is how much is done at a time.
	Piece = 512 << 10
	// slack is room behind what is copied, so that a few bytes more do not copy it again.
	slack = 16 << 10
)

// Append is append for bytes of any number.
func Append(b, more []byte) []byte {
	if len(more) < Large {
		return append(b, more...)
	}
	if cap(b)-len(b) < len(more) {
		b = pieces(make([]byte, 0, len(b)+len(more)+slack), b)
	}
	return pieces(b, more)
}

// pieces appends to b, which has room.
func pieces(b, more []byte) []byte {
	for len(more) > 0 {
		n := min(len(more), Piece)
		b = piece(b, more[:n])
		more = more[n:]
	}
	return b
}

// piece is a function of its own because its call is where Go can stop the goroutine.
//
//go:noinline
func piece(b, more []byte) []byte { return append(b, more...) }

// Room is what n bytes take of a limit for what waits: beside a large value there is room for others.
func Room(n, limit int) int {
	if n < Large {
		return n
	}
	return min(n, limit/2)
}

// linger is how long after the last large value the memory is given back.
const linger = time.Second

var use struct {
	sync.Mutex
	now  int    // handled at the moment
	ends uint64 // so far
}

// Begin says that n bytes are handled from now on, and returns what is to be called at the end. It does nothing for few.
func Begin(n int) (end func()) {
	if n < Large {
		return nothing
	}
	use.Lock()
	defer use.Unlock()
	use.now++
	calm := procs.Busy()
	return sync.OnceFunc(func() {
		calm()
		use.Lock()
		defer use.Unlock()
		use.now--
		use.ends++
		ends := use.ends
		time.AfterFunc(linger, func() { giveBack(ends) })
	})
}

func nothing() {}

func giveBack(ends uint64) {
	use.Lock()
	idle := use.now == 0 && use.ends == ends
	use.Unlock()
	if idle { // else there is another end
		debug.FreeOSMemory()
	}
}
