package node

import (
	"flag"
	"sync/atomic"
	"testing"

	"go.uber.org/goleak"
)

// Tests of this package live in simulated time (bubble.Test), where a busy machine cannot pass for a dead node.
func TestMain(m *testing.M) {
	flag.Parse()
	_ = flag.Set("test.parallel", "1") // a number is valid
	goleak.VerifyTestMain(m)
}

var bubblesOver atomic.Bool

// realClocks begins a test that cannot: it spins, races with the node, or waits for a program, a socket of the kernel or a disk that hangs. Such tests run one at a time, so that none starves another, and after
// all bubbles, into which the timers that yamux leaves behind would fire.
func realClocks(t *testing.T) {
	t.Parallel()
	bubblesOver.Store(true)
}
